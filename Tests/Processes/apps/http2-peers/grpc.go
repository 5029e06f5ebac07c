package main

import (
	"context"
	"io"
	"log"
	"net"
	"path"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

// Messages are plain text, so that no code has to be generated.
type textCodec struct{}

func (textCodec) Name() string                        { return "proto" }
func (textCodec) Marshal(message any) ([]byte, error) { return []byte(message.(string)), nil }
func (textCodec) Unmarshal(data []byte, message any) error {
	*message.(*string) = string(data)
	return nil
}

func init() {
	encoding.RegisterCodec(textCodec{})
}

func serveGRPC(place string, _ []string) {
	log.Fatal(grpc.NewServer(grpc.UnknownServiceHandler(answer)).Serve(must(net.Listen("tcp", place))))
}

func answer(_ any, stream grpc.ServerStream) error {
	var request string
	if err := stream.RecvMsg(&request); err != nil {
		return err
	}
	method, _ := grpc.MethodFromServerStream(stream)
	switch path.Base(method) {
	case "Watch":
		stream.SendMsg("first")
		fallthrough
	case "Subscribe":
		select {
		case <-released:
			return stream.SendMsg("end")
		case <-stream.Context().Done():
			return status.FromContextError(stream.Context().Err()).Err()
		}
	case "Ready":
		return stream.SendMsg("")
	case "Release":
		release()
	case "FailLater":
		stream.SendMsg("first")
		fallthrough
	case "Fail":
		return status.Error(codes.NotFound, request)
	case "Token":
		fields, _ := metadata.FromIncomingContext(stream.Context())
		return stream.SendMsg(fields.Get("authorization")[0])
	}
	return nil
}

type channel struct{ *grpc.ClientConn }

type messages struct {
	stream grpc.ClientStream
	err    error
}

func (c channel) open(ctx context.Context, method string) *messages {
	stream, err := c.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true}, "/peer/"+method)
	if err == nil {
		stream.SendMsg("")
		stream.CloseSend()
	}
	return &messages{stream, err}
}

// The next message, or else the status.
func (m *messages) next() (message string) {
	if m.err == nil {
		m.err = m.stream.RecvMsg(&message)
	}
	switch {
	case m.err == nil:
		return message
	case m.err == io.EOF:
		return "OK"
	case status.Code(m.err) == codes.DeadlineExceeded:
		return "DEADLINE_EXCEEDED"
	}
	return m.err.Error()
}

func (m *messages) rest() string {
	for _, wanted := range []string{"end", "OK"} {
		if found := m.next(); found != wanted {
			return found
		}
	}
	return "whole"
}

func (c channel) release() {
	c.open(context.Background(), "Release").next()
}

// Runs a scene while a watch is open on the same channel.
func besideWatch(place string, scene func(channel) any) {
	c := channel{must(grpc.Dial(place, grpc.WithInsecure()))}
	bystander := c.open(context.Background(), "Watch")
	bystander.next()
	outcome := scene(c)
	c.release()
	report(outcome, bystander.rest())
}

// Opens streams for which the server has nothing yet, each after a silence. arguments: STREAMS SECONDS
func subscribers(place string, arguments []string) {
	besideWatch(place, func(c channel) any {
		streams := make(chan *messages, number(arguments[0]))
		for i := 0; i < cap(streams); i++ {
			time.Sleep(time.Duration(number(arguments[1])) * time.Second)
			streams <- c.open(context.Background(), "Subscribe")
		}
		c.release()
		return tally(cap(streams), 1, func() string { return (<-streams).rest() })
	})
}

// Cancels a hundred watches a second, each after its first message. arguments: CALLS
func cancellations(place string, arguments []string) {
	besideWatch(place, func(c channel) any {
		pace := time.Tick(10 * time.Millisecond)
		return tally(number(arguments[0]), 30, func() string {
			<-pace
			ctx, cancel := context.WithCancel(context.Background())
			defer cancel()
			return c.open(ctx, "Watch").next()
		})
	})
}

// Lets a hundred calls a second pass a deadline of 300 ms without an answer. arguments: CALLS
func deadlines(place string, arguments []string) {
	besideWatch(place, func(c channel) any {
		pace := time.Tick(10 * time.Millisecond)
		return tally(number(arguments[0]), 40, func() string {
			<-pace
			ctx, cancel := context.WithTimeout(context.Background(), 300*time.Millisecond)
			defer cancel()
			return c.open(ctx, "Subscribe").next()
		})
	})
}

// Has so many watches open at once. arguments: WATCHES
func watches(place string, arguments []string) {
	besideWatch(place, func(c channel) any {
		count := number(arguments[0])
		return tally(count, count, func() string { return c.open(context.Background(), "Watch").next() })
	})
}
