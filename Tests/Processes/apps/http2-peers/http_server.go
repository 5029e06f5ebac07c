package main

import (
	"encoding/json"
	"io"
	"log"
	"net"
	"net/http"
	"sync"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/h2c"
)

// Speaks HTTP/1.1 and HTTP/2. With a certificate and a key as arguments, it uses TLS.
func serveHTTP(place string, arguments []string) {
	var ledger sync.Map
	awaitRelease := func(request *http.Request) bool {
		select {
		case <-released:
			return true
		case <-request.Context().Done():
			return false
		}
	}
	for path, handler := range map[string]http.HandlerFunc{
		"/": func(response http.ResponseWriter, request *http.Request) {
			io.Copy(io.Discard, request.Body)
		},
		"/hold": func(response http.ResponseWriter, request *http.Request) {
			response.Header()["Content-Type"] = request.Header["Content-Type"]
			response.(http.Flusher).Flush()
			if awaitRelease(request) {
				writeBody(response, request)
			}
		},
		"/release": func(http.ResponseWriter, *http.Request) { release() },
		"/bytes":   writeBody,
		"/ignore":  func(_ http.ResponseWriter, request *http.Request) { awaitRelease(request) },
		"/refuse": func(response http.ResponseWriter, request *http.Request) {
			response.WriteHeader(number(request.URL.Query().Get("status")))
		},
		"/processing": func(response http.ResponseWriter, request *http.Request) {
			io.Copy(io.Discard, request.Body)
			for i := 0; i < 12; i++ {
				response.WriteHeader(http.StatusProcessing)
			}
		},
		"/record": func(_ http.ResponseWriter, request *http.Request) { ledger.Store(request.URL.RawQuery, true) },
		"/ledger": func(response http.ResponseWriter, _ *http.Request) {
			entries := []any{}
			ledger.Range(func(entry, _ any) bool {
				entries = append(entries, entry)
				return true
			})
			json.NewEncoder(response).Encode(entries)
		},
	} {
		http.Handle(path, handler)
	}
	listener := smallBuffers{must(net.Listen("tcp", place))}
	if len(arguments) == 2 {
		log.Fatal(http.ServeTLS(listener, nil, arguments[0], arguments[1]))
	}
	log.Fatal(http.Serve(listener, h2c.NewHandler(http.DefaultServeMux, &http2.Server{})))
}

// With the kernel's own sizes, a thousand stalled responses take all the memory that the machine has for TCP.
type smallBuffers struct{ net.Listener }

func (listener smallBuffers) Accept() (net.Conn, error) {
	socket, err := listener.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return socket, socket.(*net.TCPConn).SetWriteBuffer(128 << 10)
}

var zeros = make([]byte, 64<<20)

// Writes as many zeros as the query asks for, and then the mark of a whole body.
func writeBody(response http.ResponseWriter, request *http.Request) {
	if count := request.URL.Query().Get("zeros"); count != "" {
		response.Write(zeros[:number(count)])
	}
	io.WriteString(response, "end")
}
