package directoryapi

// Ping is the method with which members measure a round trip.
var Ping = directory_identify
