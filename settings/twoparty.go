package settings

import (
	"regexp"
	"strings"

	"github.com/spf13/pflag"

	"github.com/vatwork/vatwork"
)

// defineTwoParty adds the flags for two-party listeners.
func defineTwoParty(flags *pflag.FlagSet, c *vatwork.Config) {
	flags.Var(&offers{list: &c.TwoParty}, "two-party", "ADDRESS=OBJECT: serve a name, KIND/KEY or the URI of a saved reference "+
		"to clients of plain Cap'n Proto RPC, such as pycapnp, at host:port or unix:path (repeatable, or comma-separated)")
	flags.StringVar(&c.TwoPartyCert, "two-party-cert", c.TwoPartyCert, "PEM certificate file that enables TLS on --two-party TCP listeners")
	flags.StringVar(&c.TwoPartyKey, "two-party-key", c.TwoPartyKey, "PEM key file for --two-party-cert")
	flags.StringVar(&c.TwoPartyClientCA, "two-party-client-ca", c.TwoPartyClientCA,
		"PEM file of CAs; --two-party TCP clients need a certificate from one of them")
}

// offers is the value of --two-party.
type offers struct {
	list  *[]string
	isSet bool // list no longer has the program's defaults
}

// nextOffer matches a separator, as its first group, and the start of an address. Names and keys may contain commas and spaces, too.
var nextOffer = regexp.MustCompile(`([,;\s]+)(unix:|tcp:|[^,;\s=/]*:[0-9]+([=,]|$)|[0-9]+=)`)

// Set adds the offers in a flag or variable.
func (o *offers) Set(text string) error {
	if !o.isSet {
		*o.list, o.isSet = nil, true
	}
	for text = strings.Trim(text, ", \t\r\n"); text != ""; {
		at := nextOffer.FindStringSubmatchIndex(text)
		if at == nil {
			return o.Append(text)
		}
		*o.list, text = append(*o.list, text[:at[2]]), text[at[3]:]
	}
	return nil
}

func (o *offers) Append(offer string) error  { *o.list = append(*o.list, offer); return nil }
func (o *offers) Replace(all []string) error { *o.list, o.isSet = all, true; return nil }
func (o *offers) GetSlice() []string         { return *o.list }
func (o *offers) Type() string               { return "stringArray" }
func (o *offers) String() string             { return strings.Join(*o.list, ",") }
