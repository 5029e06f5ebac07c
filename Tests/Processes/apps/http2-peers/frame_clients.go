package main

import (
	"bufio"
	"bytes"
	"io"
	"net"
	"os"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
)

// A client that writes its own frames, and never opens a window.
type frameClient struct {
	*http2.Framer
	output     *bufio.Writer
	nextStream uint32
}

func connectFrames(place string) *frameClient {
	socket := must(net.Dial("tcp", place))
	output := bufio.NewWriterSize(socket, 1<<16)
	client := &frameClient{http2.NewFramer(output, socket), output, 1}
	io.WriteString(output, http2.ClientPreface)
	client.WriteSettings()
	client.roundTrip()
	return client
}

func (c *frameClient) get(target string) uint32 {
	var block bytes.Buffer
	encoder := hpack.NewEncoder(&block)
	for _, field := range [][2]string{{":method", "GET"}, {":scheme", "http"}, {":authority", "peer"}, {":path", target}} {
		encoder.WriteField(hpack.HeaderField{Name: field[0], Value: field[1]})
	}
	stream := c.nextStream
	c.nextStream += 2
	c.WriteHeaders(http2.HeadersFrameParam{StreamID: stream, BlockFragment: block.Bytes(), EndStream: true, EndHeaders: true})
	return stream
}

// Gives "open" when the wanted frame has come, or else the reason why the connection has ended.
func (c *frameClient) readUntil(wanted http2.FrameType) string {
	c.output.Flush()
	for {
		frame, err := c.ReadFrame()
		if err != nil {
			return err.Error()
		}
		switch frame := frame.(type) {
		case *http2.GoAwayFrame:
			return "GOAWAY " + frame.ErrCode.String()
		case *http2.SettingsFrame:
			if !frame.IsAck() {
				c.WriteSettingsAck()
			}
		}
		if frame.Header().Type == wanted {
			return "open"
		}
	}
}

func (c *frameClient) roundTrip() string {
	c.WritePing(false, [8]byte{})
	return c.readUntil(http2.FramePing)
}

// Each client resets its streams before their responses. The round trip lets a proxy pass the requests on first.
//
// arguments: CLIENTS STREAMS
func resets(place string, arguments []string) {
	const batch = 50
	besideResponse(place, func(connection) any {
		return tally(number(arguments[0]), 4, func() string {
			client, state := connectFrames(place), "open"
			for sent := 0; sent < number(arguments[1]) && state == "open"; sent += batch {
				var streams [batch]uint32
				for i := range streams {
					streams[i] = client.get("/ignore")
				}
				if state = client.roundTrip(); state != "open" {
					break
				}
				for _, stream := range streams {
					client.WriteRSTStream(stream, http2.ErrCodeCancel)
				}
				state = client.roundTrip()
			}
			return state
		})
	})
}

// Resets each stream as soon as it is open, until the connection ends. arguments: STREAMS
func rapidResets(place string, arguments []string) {
	besideResponse(place, func(connection) any {
		client, state := connectFrames(place), "open"
		for sent := 1; sent <= number(arguments[0]) && state == "open"; sent++ {
			client.WriteRSTStream(client.get("/ignore"), http2.ErrCodeCancel)
			// Frames that the server leaves unread could make its kernel drop the GOAWAY.
			if sent%50 == 0 {
				state = client.roundTrip()
			}
		}
		return state
	})
}

// Ten clients ask for a hundred downloads each and take none. Each says so when its first stream is reset.
func stall(place string, _ []string) {
	var clients [10]*frameClient
	for i := range clients {
		clients[i] = connectFrames(place)
	}
	for _, client := range clients {
		go func(client *frameClient) {
			for i := 0; i < 100; i++ {
				client.get("/bytes?zeros=5000000")
			}
			if state := client.readUntil(http2.FrameRSTStream); state == "open" {
				say("reset")
			} else {
				say(state)
			}
			for client.readUntil(http2.FrameRSTStream) == "open" {
			}
		}(client)
	}
	io.Copy(io.Discard, os.Stdin)
}
