package stop

import "errors"

// ErrLastHost is the reason of a relay whose object's last host, this node, is giving it up. Calls that wait there will fail.
var ErrLastHost = errors.New("the last node that served the object is stopping")
