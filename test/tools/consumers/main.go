// Command consumers reads tsetcd's output with the libraries of Helm and kubectl. It answers each line of JSON on
// standard input with one line: {"result": …} or {"error": "…"}.
//
//	{"yaml": TEXT}                  the content of a YAML document
//	{"path": PATH, "json": TEXT}    what `kubectl -o jsonpath` prints
package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"os"

	"k8s.io/client-go/util/jsonpath"
	"sigs.k8s.io/yaml"
)

type request struct{ YAML, Path, JSON string }

func answer(r request) (result any, err error) {
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("panic: %v", cause)
		}
	}()
	if r.Path == "" {
		content, err := yaml.YAMLToJSON([]byte(r.YAML))
		return json.RawMessage(content), err
	}
	var content any
	if err := json.Unmarshal([]byte(r.JSON), &content); err != nil {
		return nil, err
	}
	path := jsonpath.New("").AllowMissingKeys(true)
	if err := path.Parse(r.Path); err != nil {
		return nil, err
	}
	var text bytes.Buffer
	err = path.Execute(&text, content)
	return text.String(), err
}

func main() {
	in, out := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	for {
		var r request
		if err := in.Decode(&r); err == io.EOF {
			return
		} else if err != nil {
			log.Fatal(err)
		}
		result, err := answer(r)
		line := map[string]any{"result": result}
		if err != nil {
			line = map[string]any{"error": err.Error()}
		}
		if err := out.Encode(line); err != nil {
			log.Fatal(err)
		}
	}
}
