package usage

import (
	"encoding/json"
	"io"
	"reflect"
	"strings"
	"testing"
	"testing/iotest"
)

const option = `"stream_options":{"include_usage":true}`

// ask returns the edited body, or nil. It panics if the body has another length than promised.
func ask(body string) []byte {
	edit := Ask(strings.NewReader(body))
	if edit == nil {
		return nil
	}
	edited, _ := io.ReadAll(edit.Apply(strings.NewReader(body)))
	if int64(len(edited)-len(body)) != edit.Growth() {
		panic("wrong growth")
	}
	return edited
}

// wantFiltered checks what a filter makes of a text that arrives at once, and byte by byte.
func wantFiltered(t *testing.T, filter func(io.Reader) io.Reader, text, want string) {
	t.Helper()
	for _, source := range []io.Reader{iotest.DataErrReader(strings.NewReader(text)), iotest.OneByteReader(strings.NewReader(text))} {
		if got, err := io.ReadAll(filter(source)); string(got) != want || err != nil {
			t.Errorf("%.200q\nbecame %.200q (error: %v),\nwant   %.200q", text, got, err, want)
		}
	}
}

func TestAskAddsTheOptionOnlyToAStream(t *testing.T) {
	long := `"messages":[{"content":"` + strings.Repeat(`\"stream\":false,} \\`, 200) + `"}]`
	const same = ""
	for body, want := range map[string]string{
		`{"stream":true}`: `{"stream":true,` + option + `}`,
		" {\n \"stream\" : true ,\n \"n\": 1e400\n}\n": " {\n \"stream\" : true ,\n \"n\": 1e400," + option + "\n}\n",
		`{"str\u0065am":true,` + long + `}`:            `{"str\u0065am":true,` + long + `,` + option + `}`,
		`{` + long + `,"stream":true}`:                 `{` + long + `,"stream":true,` + option + `}`,

		`{"stream_options":null,"stream":true}`:                    `{` + option + `,"stream":true}`,
		`{"stream":true,"stream_options":{"include_usage":false}}`: `{"stream":true,` + option + `}`,
		`{"stream":true,"stream_options":{"other":[1]},"n":1}`:     `{"stream":true,"stream_options":{"include_usage":true,"other":[1]},"n":1}`,

		`{"stream":true, "stream_options": {"include_usage": true}}`: same,
		`{"stream":true,"stream_options":"invalid"}`:                 same,
		`{"stream":true,"stream":false}`:                             same,
		`{"stream":"math"}`:                                          same,
		`{"stream":1}`:                                               same,
		`{"stream":null}`:                                            same,
		`{"Stream":true,"tools":[{"stream":true}]}`:                  same,
		`{"stream":true,"cut`:                                        same,
		`[{"stream":true}]`:                                          same,
		`{}`:                                                         same,
	} {
		if edited := ask(body); string(edited) != want {
			t.Errorf("%.200q\nbecame %.200q,\nwant   %.200q", body, edited, want)
		}
	}
}

func FuzzAskChangesNothingElse(f *testing.F) {
	f.Add(`{"stream_options":{"a":"<"},"stream":true,"b":[{"c":"\\"}]}`)
	f.Add(`{"stream_options":{},"stream_options":null,"stream":false}`)
	f.Fuzz(func(t *testing.T, body string) {
		edited := ask(body)

		var got, want map[string]any
		if edited == nil || json.Unmarshal([]byte(body), &want) != nil {
			return
		}
		if err := json.Unmarshal(edited, &got); err != nil {
			t.Fatalf("%s: %v", edited, err)
		}
		delete(got, "stream_options")
		delete(want, "stream_options")
		if !reflect.DeepEqual(got, want) {
			t.Errorf("%s became %s", body, edited)
		}
	})
}

func TestHideRemovesOnlyTheChunkWithTheUsage(t *testing.T) {
	const done = "data: [DONE]\n\n"
	for _, chunk := range []string{
		chatUsage,
		strings.ReplaceAll(chatUsage, "\n", "\r\n"),
		"id: 7\nevent: message\n" + chatUsage,
		`data:{"usage":{"total_tokens":42},"choices":null}` + "\n\n",
	} {
		wantFiltered(t, Hide, chatChunk+chunk+done, chatChunk+done)
	}

	for _, chunk := range []string{
		`data: {"choices":[{"finish_reason":"stop"}],"usage":{"total_tokens":42}}` + "\n\n",
		`data: {"choices":[],"prompt_filter_results":[{"tokens":1}],"usage":null}` + "\n\n",
		`data: {"error":{"message":"overloaded"},"usage":{"total_tokens":42}}` + "\n\n",
		": keep-alive\n\nevent: ping\n\n",
		"data: " + strings.Repeat("x", 2*maxObjectBytes) + "\n\n",
	} {
		wantFiltered(t, Hide, chunk+chatUsage+done, chunk+done)
	}

	wantFiltered(t, Hide, chatChunk+"data: {", chatChunk+"data: {")
}
