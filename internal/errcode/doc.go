// Package errcode lets the packages below package vat give their errors a vat.ErrorCode.
package errcode
