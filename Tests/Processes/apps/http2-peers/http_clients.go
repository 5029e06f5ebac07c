package main

import (
	"bytes"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/net/http2"
)

// One connection, which repeats no request and is never replaced.
type connection struct {
	place string
	*http2.ClientConn
}

func connect(place string) connection {
	transport := http2.Transport{AllowHTTP: true}
	return connection{place, must(transport.NewClientConn(must(net.Dial("tcp", place))))}
}

func (c connection) request(method, target string, body io.Reader) *http.Request {
	return must(http.NewRequest(method, "http://"+c.place+target, body))
}

// The status of a whole response, or the error.
func (c connection) outcome(request *http.Request) string {
	response, err := c.RoundTrip(request)
	if err == nil {
		defer response.Body.Close()
		_, err = io.Copy(io.Discard, response.Body)
	}
	if err != nil {
		return err.Error()
	}
	return strconv.Itoa(response.StatusCode)
}

func (c connection) hold(target string) *http.Response {
	response := must(c.RoundTrip(c.request("GET", target, nil)))
	if response.StatusCode != http.StatusOK {
		log.Fatalf("%s got %s", target, response.Status)
	}
	return response
}

func rest(response *http.Response) string {
	body, err := io.ReadAll(response.Body)
	if err != nil || !bytes.HasSuffix(body, []byte("end")) {
		return fmt.Sprintf("%d after %d bytes: %v", response.StatusCode, len(body), err)
	}
	return "whole"
}

// Runs a scene while another response is under way on the same connection.
func besideResponse(place string, scene func(connection) any) {
	c := connect(place)
	bystander := c.hold("/hold")
	outcome := scene(c)
	if status := c.outcome(c.request("GET", "/release", nil)); status != "200" {
		report(outcome, "the next request got "+status)
		return
	}
	report(outcome, rest(bystander))
}

// arguments: METHOD TARGET [NAME=VALUE...]
func call(place string, arguments []string) {
	besideResponse(place, func(c connection) any {
		request := c.request(arguments[0], arguments[1], nil)
		for _, field := range arguments[2:] {
			name, value, _ := strings.Cut(field, "=")
			request.Header.Set(name, value)
		}
		return c.outcome(request)
	})
}

// A gRPC call that names a deadline and leaves it to the others to keep it.
func namedDeadline(place string, _ []string) {
	besideResponse(place, func(c connection) any {
		request := c.request("POST", "/hold", nil)
		request.Header = http.Header{"Content-Type": {"application/grpc"}, "Te": {"trailers"}, "Grpc-Timeout": {"500m"}}
		response := must(c.RoundTrip(request))
		if _, err := io.Copy(io.Discard, response.Body); err != nil {
			return err.Error()
		}
		return "grpc-status " + response.Header.Get("grpc-status") + response.Trailer.Get("grpc-status")
	})
}

// Says when the downloads have begun, and leaves their release to the test. arguments: DOWNLOADS BYTES
func download(place string, arguments []string) {
	c := connect(place)
	bystander, responses := c.hold("/hold"), make(chan *http.Response, number(arguments[0]))
	for len(responses) < cap(responses) {
		responses <- c.hold("/hold?zeros=" + arguments[1])
	}
	say("begun")
	report(tally(cap(responses), cap(responses), func() string { return rest(<-responses) }), rest(bystander))
}

// arguments: UPLOADS BYTES
func refusedUploads(place string, arguments []string) {
	besideResponse(place, func(c connection) any {
		return tally(number(arguments[0]), 3, func() string {
			return c.outcome(c.request("POST", "/refuse?status=401", bytes.NewReader(zeros[:number(arguments[1])])))
		})
	})
}

type endlessBody struct{ taken atomic.Int64 }

func (body *endlessBody) Read(buffer []byte) (int, error) {
	body.taken.Add(int64(len(buffer)))
	return len(buffer), nil
}

// One client uploads until nobody takes more, and another then sends a small POST.
func unreadUploads(place string, _ []string) {
	besideResponse(place, func(c connection) any {
		uploader, body := connect(place), &endlessBody{}
		for i := 0; i < 3; i++ {
			go uploader.outcome(uploader.request("POST", "/ignore", body))
		}
		for before := int64(0); before == 0 || body.taken.Load() > before; time.Sleep(time.Second) {
			before = body.taken.Load()
		}
		return c.outcome(c.request("POST", "/", strings.NewReader("small")))
	})
}
