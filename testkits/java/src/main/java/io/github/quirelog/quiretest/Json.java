package io.github.quirelog.quiretest;

import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collection;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Collectors;

/** A JSON object, with as much JSON as the routes of quire dev need. A library could conflict with that of the project under test. */
final class Json {
    private final Map<String, Object> fields;

    private Json(Map<String, Object> fields) {
        this.fields = fields;
    }

    /** Reads an object as quire dev writes it: without white space, and with only whole numbers. */
    static Json parse(String text) {
        try {
            return (Json) new Parser(text).value();
        } catch (IndexOutOfBoundsException | ClassCastException | IllegalArgumentException e) {
            throw new QuireException("the broker's answer is not the JSON of quire dev: " + text, e);
        }
    }

    /** Writes strings, numbers, booleans, arrays of int, and maps and collections of these. */
    static String write(Object value) {
        return switch (value) {
            case int[] numbers -> Arrays.toString(numbers);
            case Map<?, ?> map -> map.entrySet().stream().map(field -> write(field.getKey()) + ":" + write(field.getValue()))
                .collect(Collectors.joining(",", "{", "}"));
            case Collection<?> items -> items.stream().map(Json::write).collect(Collectors.joining(",", "[", "]"));
            case String text -> quote(text);
            case null, default -> String.valueOf(value);
        };
    }

    private static String quote(String value) {
        StringBuilder text = new StringBuilder("\"");
        for (char c : value.toCharArray()) {
            text.append(c < ' ' || c == '"' || c == '\\' ? String.format("\\u%04x", (int) c) : String.valueOf(c));
        }
        return text.append('"').toString();
    }

    Map<String, Object> fields() {
        return fields;
    }

    /** Returns null for a field that is absent or null. */
    String string(String name) {
        return (String) fields.get(name);
    }

    long number(String name) {
        return (Long) fields.get(name);
    }

    Json object(String name) {
        return (Json) fields.get(name);
    }

    <T> List<T> list(String name, Class<T> type) {
        return ((List<?>) fields.get(name)).stream().map(type::cast).collect(Collectors.toList());
    }

    private static final class Parser {
        private static final Pattern WORD = Pattern.compile("null|true|false|-?\\d+");

        private final String text;
        private int at;

        Parser(String text) {
            this.text = text;
        }

        Object value() {
            if (accept('"')) {
                return restOfString();
            }
            if (accept('[')) {
                List<Object> elements = new ArrayList<>();
                while (!accept(']')) {
                    elements.add(value());
                    accept(',');
                }
                return elements;
            }
            if (accept('{')) {
                Map<String, Object> fields = new LinkedHashMap<>();
                while (!accept('}')) {
                    String name = (String) value();
                    accept(':');
                    fields.put(name, value());
                    accept(',');
                }
                return new Json(fields);
            }
            return word();
        }

        private boolean accept(char expected) {
            boolean found = text.charAt(at) == expected;
            if (found) {
                at++;
            }
            return found;
        }

        private Object word() {
            Matcher matcher = WORD.matcher(text).region(at, text.length());
            if (!matcher.lookingAt()) {
                throw new IllegalArgumentException("no value at position " + at);
            }
            at = matcher.end();
            switch (matcher.group()) {
                case "null":
                    return null;
                case "true":
                case "false":
                    return Boolean.valueOf(matcher.group());
                default:
                    return Long.valueOf(matcher.group());
            }
        }

        private String restOfString() {
            StringBuilder result = new StringBuilder();
            while (!accept('"')) {
                result.append(accept('\\') ? escaped() : text.charAt(at++));
            }
            return result.toString();
        }

        private char escaped() {
            char letter = text.charAt(at++);
            if (letter == 'u') {
                at += 4;
                return (char) Integer.parseInt(text.substring(at - 4, at), 16);
            }
            int control = "bfnrt".indexOf(letter);
            return control < 0 ? letter : "\b\f\n\r\t".charAt(control);
        }
    }
}
