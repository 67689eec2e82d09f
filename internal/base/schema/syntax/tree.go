package syntax

// A File is a parsed schema file.
type File struct {
	Name string // as errors show it
	Text string // in UTF-8. Spans count its bytes.
	Root *Decl  // of the kind FileDecl
}

// A Span is a part of [File.Text], from Start up to End.
type Span struct{ Start, End int }

// A Name is an identifier.
type Name struct {
	Span
	Text string
}

// A Kind says what a [Decl] declares. Its value is the word for that in the targets of an annotation.
type Kind string

// The kinds of declarations.
const (
	FileDecl       Kind = "file"
	UsingDecl      Kind = "using"
	ConstDecl      Kind = "const"
	EnumDecl       Kind = "enum"
	EnumerantDecl  Kind = "enumerant"
	StructDecl     Kind = "struct"
	FieldDecl      Kind = "field"
	UnionDecl      Kind = "union"
	GroupDecl      Kind = "group"
	InterfaceDecl  Kind = "interface"
	MethodDecl     Kind = "method"
	ParamDecl      Kind = "param"
	AnnotationDecl Kind = "annotation"
	ParamsDecl     Kind = "params" // the parameters or results of a method: Members, or else the Type of a struct
	StreamDecl     Kind = "stream" // the results of a streaming method
	BadDecl        Kind = "bad"    // has a syntax error. Only Span and Name mean anything, and Name may be empty.
)

// Targets are the kinds that can have annotations, in the order of schema.capnp.
var Targets = [...]Kind{FileDecl, ConstDecl, EnumDecl, EnumerantDecl, StructDecl, FieldDecl, UnionDecl, GroupDecl, InterfaceDecl, MethodDecl,
	ParamDecl, AnnotationDecl}

// A Decl is a declaration. Its span includes the doc comment, which follows it.
type Decl struct {
	Span
	Kind        Kind
	Name        Name   // empty for a file and an unnamed union
	Number      *Expr  // what follows the @: an id or an ordinal. It may be nil.
	Generics    []Name // the generic parameters of a struct, an interface or a method
	Type        *Expr  // for UsingDecl, the target
	Value       *Expr  // of a constant, or a default
	Extends     []*Expr
	Params      *Decl // of a method
	Results     *Decl // of a method. It is an empty list at offset 0 if the method has no arrow.
	Targets     []Kind
	Annotations []Annotation
	Members     []*Decl
	Doc         string
}

// An Annotation is the use of an annotation, as in $name(value).
type Annotation struct {
	Name  *Expr
	Value *Expr // may be nil
}

// An ExprKind says which fields of an [Expr] are set.
type ExprKind uint8

// The kinds of expressions.
const (
	IntExpr      ExprKind = iota // Int and IsNegative
	FloatExpr                    // Float
	TextExpr                     // Text, without quotes and escapes
	DataExpr                     // Text, which has the bytes
	ListExpr                     // [Items]
	TupleExpr                    // (Items)
	ImportExpr                   // import "Text"
	EmbedExpr                    // embed "Text"
	NameExpr                     // Text
	AbsoluteExpr                 // .Text
	MemberExpr                   // Of.Text
	ApplyExpr                    // Of(Items)
)

// An Expr is a type, a name or a value.
type Expr struct {
	Span
	Kind       ExprKind
	IsNegative bool
	Int        uint64
	Float      float64
	Text       string
	Of         *Expr
	Items      []*Expr
	Label      *Name // of an item in parentheses, as in (label = value). It may be nil.
}
