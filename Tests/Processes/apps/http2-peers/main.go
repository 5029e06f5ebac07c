// Servers and clients of net/http and grpc-go. Each client prints what it saw as a line of JSON.
//
// usage: peer ROLE ADDRESS:PORT [ARGUMENT...]
package main

import (
	"encoding/json"
	"log"
	"os"
	"strconv"
	"sync"
)

var roles = map[string]func(place string, arguments []string){
	"http-server":     serveHTTP,
	"grpc-server":     serveGRPC,
	"call":            call,
	"named-deadline":  namedDeadline,
	"download":        download,
	"refused-uploads": refusedUploads,
	"unread-uploads":  unreadUploads,
	"resets":          resets,
	"rapid-resets":    rapidResets,
	"stall":           stall,
	"subscribers":     subscribers,
	"cancellations":   cancellations,
	"deadlines":       deadlines,
	"watches":         watches,
}

func main() {
	roles[os.Args[1]](os.Args[2], os.Args[3:])
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func number(text string) int {
	return must(strconv.Atoi(text))
}

func say(value any) {
	json.NewEncoder(os.Stdout).Encode(value)
}

func report(outcome any, bystander string) {
	say(map[string]any{"outcome": outcome, "bystander": bystander})
}

// Counts the outcomes of so many calls, of which so many run at once.
func tally(calls, atOnce int, call func() string) map[string]int {
	outcomes, turns := make(chan string, calls), make(chan bool, atOnce)
	for i := 0; i < calls; i++ {
		turns <- true
		go func() {
			outcomes <- call()
			<-turns
		}()
	}
	counts := map[string]int{}
	for i := 0; i < calls; i++ {
		counts[<-outcomes]++
	}
	return counts
}

// A server's held responses end when this is closed.
var released = make(chan bool)
var releasing sync.Once

func release() {
	releasing.Do(func() { close(released) })
}
