package fsm

import (
	"encoding/binary"
	"errors"
	"fmt"
	"reflect"

	"github.com/semserver/semserver/semaphore"
)

// A request is its kind (u8), followed by its fields or by a requestMessage.
//
// Acquire, Release and Renew are nearly all of the traffic, and every node decodes each of them, so they and their
// replies are encoded by hand. An Acquire then takes 60 bytes and decodes in 0.1 µs. As a message, it would take 92
// bytes, five allocations and several times as long (BenchmarkDecodeAcquire).
const (
	kindMessage = 0
	kindAcquire = 1
	kindRelease = 2
	kindRenew   = 3

	// These are followed by OnlyGroups, which is not empty, and then by the fields of the plain kind.
	kindReleaseInGroups = 4
	kindRenewInGroups   = 5
)

// Semaphore returns the key.
func (r CancelWait) Semaphore() string { return r.Key }

// Semaphore returns the key.
func (r Revoke) Semaphore() string { return r.Key }

// Semaphore returns "".
func (Noop) Semaphore() string { return "" }

// AppendRequest appends the encoding of a request. It panics for an unknown type.
func AppendRequest(dst []byte, request semaphore.Request) []byte {
	switch r := request.(type) {
	case semaphore.Acquire:
		return appendAcquire(append(dst, kindAcquire), &r)
	case semaphore.Release:
		return appendRelease(appendKind(dst, kindRelease, kindReleaseInGroups, r.OnlyGroups), &r)
	case semaphore.Renew:
		return appendRenew(appendKind(dst, kindRenew, kindRenewInGroups, r.OnlyGroups), &r)
	default:
		return appendMessage(append(dst, kindMessage), wrapRequest(request))
	}
}

// appendKind appends the plain kind, or the other one and the groups if there are any.
func appendKind(dst []byte, plain, inGroups byte, groups semaphore.GroupPatterns) []byte {
	if groups == "" {
		return append(dst, plain)
	}
	return appendText(append(dst, inGroups), string(groups))
}

// onlyGroups reads what appendKind has written after the kind.
func (r *reader) onlyGroups(kind byte) semaphore.GroupPatterns {
	if kind != kindReleaseInGroups && kind != kindRenewInGroups {
		return ""
	}
	groups := r.text()
	if groups == "" {
		r.fail(errors.New("empty list of groups"))
	}
	return semaphore.GroupPatterns(groups)
}

// skipRequest decodes and discards a request.
func (r *reader) skipRequest() {
	switch kind := r.byte(); kind {
	case kindAcquire:
		r.acquire()
	case kindRelease, kindReleaseInGroups:
		r.release(kind)
	case kindRenew, kindRenewInGroups:
		r.renew(kind)
	default:
		r.otherRequest(kind)
	}
}

// appendAcquire leaves out Async, which concerns only the node that has the client.
func appendAcquire(dst []byte, req *semaphore.Acquire) []byte {
	dst = appendText(dst, req.Key)
	dst = appendText(dst, req.Holder)
	dst = appendBool(dst, req.GeneratedHolder)
	dst = binary.AppendVarint(dst, req.Permits)
	dst = appendDuration(dst, req.Lease)
	dst = appendDuration(dst, req.Wait)
	dst = appendBool(dst, req.Create)
	dst = binary.AppendVarint(dst, req.Capacity)
	dst = appendText(dst, req.Label)
	dst = appendBool(dst, req.NewToken)
	dst = appendText(dst, req.Owner)
	dst = appendText(dst, req.Group)
	dst = appendDuration(dst, req.Priority)
	dst = binary.AppendVarint(dst, req.MaxWaiters)
	dst = binary.AppendVarint(dst, req.Cost)
	return appendTemplate(dst, req.Template)
}

// acquire returns a request without its Template, which stays packed.
func (r *reader) acquire() (semaphore.Acquire, packedTemplate) {
	req := semaphore.Acquire{
		Key:             r.text(),
		Holder:          r.text(),
		GeneratedHolder: r.bool(),
		Permits:         r.svar(),
		Lease:           r.duration(),
		Wait:            r.duration(),
		Create:          r.bool(),
		Capacity:        r.svar(),
		Label:           r.text(),
		NewToken:        r.bool(),
		Owner:           r.text(),
		Group:           r.text(),
		Priority:        r.duration(),
		MaxWaiters:      r.svar(),
		Cost:            r.svar(),
	}
	return req, packedTemplate(r.text())
}

func appendRelease(dst []byte, req *semaphore.Release) []byte {
	dst = appendText(dst, req.Key)
	dst = appendText(dst, req.Holder)
	dst = binary.AppendVarint(dst, req.Token)
	dst = appendText(dst, req.Owner)
	dst = appendBool(dst, req.Force)
	if req.Force {
		dst = appendText(dst, req.User)
	}
	dst = appendBool(dst, req.Cost.Set)
	return binary.AppendVarint(dst, req.Cost.Value)
}

func (r *reader) release(kind byte) semaphore.Release {
	req := semaphore.Release{
		OnlyGroups: r.onlyGroups(kind),
		Key:        r.text(),
		Holder:     r.text(),
		Token:      r.svar(),
		Owner:      r.text(),
		Force:      r.bool(),
	}
	if req.Force {
		req.User = r.text()
	}
	req.Cost = semaphore.OptionalInt{Set: r.bool(), Value: r.svar()}
	return req
}

func appendRenew(dst []byte, req *semaphore.Renew) []byte {
	dst = appendText(dst, req.Key)
	dst = appendText(dst, req.Holder)
	dst = appendDuration(dst, req.Lease)
	return binary.AppendVarint(dst, req.Token)
}

func (r *reader) renew(kind byte) semaphore.Renew {
	return semaphore.Renew{OnlyGroups: r.onlyGroups(kind), Key: r.text(), Holder: r.text(), Lease: r.duration(), Token: r.svar()}
}

// wrapRequest stores a request in the field of a requestMessage that has its type.
func wrapRequest(request semaphore.Request) *requestMessage {
	m := new(requestMessage)
	fields := reflect.ValueOf(m).Elem()
	value := reflect.ValueOf(request)
	for i := range fields.NumField() {
		field := fields.Field(i)
		if field.Type().Elem() == value.Type() {
			field.Set(reflect.New(value.Type()))
			field.Elem().Set(value)
			return m
		}
	}
	panic(fmt.Sprintf("fsm: request of unknown type %T", request))
}

// otherRequest reads a request that is not an Acquire, Release or Renew. The caller has read its kind.
func (r *reader) otherRequest(kind byte) semaphore.Request {
	if kind != kindMessage {
		r.fail(errors.New("unknown kind of request"))
		return nil
	}
	m := new(requestMessage)
	r.message(m)

	var request semaphore.Request
	found := 0
	fields := reflect.ValueOf(m).Elem()
	for i := range fields.NumField() {
		if field := fields.Field(i); !field.IsNil() {
			request = field.Elem().Interface().(semaphore.Request)
			found++
		}
	}
	if found != 1 {
		r.fail(fmt.Errorf("message with %d requests", found))
	}
	return request
}
