package provider

import (
	"encoding/json"
	"fmt"
	"math/big"
	"strings"

	"github.com/hashicorp/terraform-plugin-go/tftypes"
)

// values holds the attributes of an object by name.
type values map[string]tftypes.Value

// must is for conversions of a value to the Go type of its own schema, which only a bug can make fail.
func must(err error) {
	if err != nil {
		panic(err)
	}
}

func as[T any](value tftypes.Value) (result T) {
	must(value.As(&result))
	return result
}

// valuesOf returns a copy, which is empty for a null object.
func valuesOf(object tftypes.Value) values {
	result := values{}
	for name, value := range as[map[string]tftypes.Value](object) {
		result[name] = value
	}
	return result
}

// object takes missing attributes to be null.
func (v values) object(of tftypes.Type) tftypes.Value {
	attributes := map[string]tftypes.Value{}
	for name, kind := range of.(tftypes.Object).AttributeTypes {
		attributes[name] = tftypes.NewValue(kind, nil)
		if value, ok := v[name]; ok {
			attributes[name] = value
		}
	}
	return tftypes.NewValue(of, attributes)
}

// has reports whether the attribute is there and not null. An unknown value counts.
func (v values) has(name string) bool {
	value, ok := v[name]
	return ok && !value.IsNull()
}

// text returns "" for a null or unknown value.
func (v values) text(name string) string {
	if !v.has(name) || !v[name].IsKnown() {
		return ""
	}
	return as[string](v[name])
}

func (v values) texts(name string) (texts []string) {
	if v.has(name) && v[name].IsFullyKnown() {
		for _, value := range as[[]tftypes.Value](v[name]) {
			texts = append(texts, as[string](value))
		}
	}
	return texts
}

func (v values) setText(name, text string) {
	v[name] = tftypes.NewValue(tftypes.String, textOrNull(text).ValueStringPointer())
}

func (v values) setTexts(name string, texts []string) {
	items := []tftypes.Value{}
	for _, text := range texts {
		items = append(items, tftypes.NewValue(tftypes.String, text))
	}
	v[name] = tftypes.NewValue(tftypes.List{ElementType: tftypes.String}, items)
}

func (v values) setUnknown(names ...string) {
	for _, name := range names {
		v[name] = tftypes.NewValue(v[name].Type(), tftypes.UnknownValue)
	}
}

// toJSON converts a fully known value. Null attributes and map entries are left out.
func toJSON(value tftypes.Value) any {
	if value.IsNull() {
		return nil
	}
	switch kind := value.Type().(type) {
	case tftypes.Object, tftypes.Map:
		object := map[string]any{}
		for name, each := range valuesOf(value) {
			if _, isObject := kind.(tftypes.Object); isObject {
				name = fieldName(name)
			}
			if !each.IsNull() {
				object[name] = toJSON(each)
			}
		}
		return object
	case tftypes.List:
		list := []any{}
		for _, each := range as[[]tftypes.Value](value) {
			list = append(list, toJSON(each))
		}
		return list
	}
	switch {
	case value.Type().Is(tftypes.Bool):
		return as[bool](value)
	case value.Type().Is(tftypes.Number):
		number := as[big.Float](value)
		return json.Number(number.Text('f', -1))
	}
	return as[string](value)
}

// fromJSON ignores fields that the type lacks, since the API may be newer than the provider.
func fromJSON(given any, of tftypes.Type) (tftypes.Value, error) {
	object, isObject := given.(map[string]any)
	list, isList := given.([]any)
	var err error
	convert := func(given any, of tftypes.Type) tftypes.Value {
		value, failure := fromJSON(given, of)
		if failure != nil {
			err = failure
			return tftypes.NewValue(of, nil)
		}
		return value
	}
	converted := given
	if kind, ok := of.(tftypes.Object); ok && isObject {
		attributes := map[string]tftypes.Value{}
		for name, each := range kind.AttributeTypes {
			attributes[name] = convert(object[fieldName(name)], each)
		}
		converted = attributes
	} else if kind, ok := of.(tftypes.Map); ok && isObject {
		entries := map[string]tftypes.Value{}
		for name, each := range object {
			entries[name] = convert(each, kind.ElementType)
		}
		converted = entries
	} else if kind, ok := of.(tftypes.List); ok && isList {
		items := []tftypes.Value{}
		for _, each := range list {
			items = append(items, convert(each, kind.ElementType))
		}
		converted = items
	} else if number, ok := given.(json.Number); ok && of.Is(tftypes.Number) {
		converted, _, err = big.ParseFloat(number.String(), 10, 512, big.ToNearestEven)
	} else if given != nil && !isObject && !isList && of.Is(tftypes.String) {
		converted = fmt.Sprint(given)
	}
	if err != nil {
		return tftypes.Value{}, err
	}
	if tftypes.ValidateValue(of, converted) != nil {
		return tftypes.Value{}, fmt.Errorf("the API has sent %v where %s was expected. Build the provider from the server's version", given, of)
	}
	return tftypes.NewValue(of, converted), nil
}

// fieldName returns the document's name for an attribute. Terraform reserves the name "provider".
func fieldName(attribute string) string {
	if attribute == "provider_name" {
		return "provider"
	}
	words := strings.Split(attribute, "_")
	for at, word := range words[1:] {
		words[at+1] = strings.ToUpper(word[:1]) + word[1:]
	}
	return strings.Join(words, "")
}
