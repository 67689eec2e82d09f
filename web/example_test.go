package web_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/web"
)

// names has the users who are logged in, by their cookies.
var names = map[string]string{"7f3a": "Ann"}

type greeter struct{ user string }

func (g greeter) Greet(_ context.Context, name string) (string, error) {
	return g.user + " greets " + name, nil
}

// greeterOf returns the logged-in user's object.
func greeterOf(r *http.Request) (greeting.Greeter, error) {
	cookie, err := r.Cookie("session")
	if err != nil || names[cookie.Value] == "" {
		return greeting.Greeter{}, errors.New("nobody is logged in")
	}
	return greeting.NewGreeter(greeter{user: names[cookie.Value]}), nil
}

// Each page gets an object for its user.
func ExamplePublishFor() {
	folder, err := os.MkdirTemp("", "vw")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(folder)
	node, err := vatwork.Start(context.Background(), vatwork.Config{Name: "users", Data: folder})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()
	objects := web.NewHandler(node, web.Options{})
	if err := web.PublishFor(objects, "greeter", greeterOf, greeting.RegisterSchema); err != nil {
		log.Fatal(err)
	}

	for _, cookie := range []string{"7f3a", "0000"} {
		call := strings.NewReader(`["push",["pipeline",0,["greet"],["Bob"]]]` + "\n" + `["pull",1]`) // as capnweb sends it
		r := httptest.NewRequest("POST", "/objects/greeter", call)
		r.AddCookie(&http.Cookie{Name: "session", Value: cookie})
		w := httptest.NewRecorder()
		objects.ServeHTTP(w, r)
		answer, _ := io.ReadAll(w.Body) // of memory
		fmt.Println(w.Code, strings.TrimSpace(string(answer)))
	}
	// Output:
	// 200 ["resolve",1,"Ann greets Bob"]
	// 403 Forbidden
}
