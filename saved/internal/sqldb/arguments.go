package sqldb

import (
	"encoding/base64"
	"strconv"
	"strings"
)

// decodeParts decodes the arguments of a write without index entries.
func decodeParts(text, array string) (all []part) {
	names := decodeNames(array)
	for encoded := range strings.SplitSeq(text, ";") {
		fields := strings.Split(encoded, ",")
		p := part{Store: names[fields[0]], Term: decode[int64](fields[1]), Holder: names[fields[2]]}
		for entry := range strings.FieldsSeq(fields[5]) {
			key, value, _ := strings.Cut(entry, ":")
			p.Keys, p.Values = append(p.Keys, decodeBytes(key)), append(p.Values, decodeBytes(value))
		}
		all = append(all, p)
	}
	return all
}

// decodeNames returns the elements of an array of texts, by their positions.
func decodeNames(array string) map[string]string {
	names := map[string]string{}
	for i, name := range decode[[]string]("[" + strings.Trim(array, "{}") + "]") {
		names[strconv.Itoa(i+1)] = name
	}
	return names
}

func decodeBytes(text string) []byte {
	if text == "-" {
		return nil
	}
	b, err := base64.StdEncoding.DecodeString(text)
	if err != nil {
		panic(err)
	}
	return b
}
