// Renders templates with text/template. Reads their data and texts as JSON, and prints each result, or null for an error.
package main

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"os"
	"path"
	"strings"
	"text/template"
)

var functions = template.FuncMap{
	"base":    path.Base,
	"split":   strings.Split,
	"join":    strings.Join,
	"replace": strings.Replace,
	"base64decode": func(text string) (string, error) {
		decoded, err := base64.StdEncoding.DecodeString(text)
		return string(decoded), err
	},
}

func main() {
	var input struct {
		Data struct {
			Text  string
			Count int
			List  []string
			Empty []string
			Map   map[string]string
		}
		Templates []string
	}
	if err := json.NewDecoder(os.Stdin).Decode(&input); err != nil {
		panic(err)
	}
	results := make([][]byte, len(input.Templates))
	for i, text := range input.Templates {
		out := bytes.NewBuffer([]byte{})
		parsed, err := template.New("").Option("missingkey=error").Funcs(functions).Parse(text)
		if err == nil && parsed.Execute(out, input.Data) == nil {
			results[i] = out.Bytes()
		}
	}
	json.NewEncoder(os.Stdout).Encode(results)
}
