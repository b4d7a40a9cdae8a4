package config

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// checkTiering applies Kafka's rules to a topic with remote.storage.enable.
func checkTiering(value func(key string) Value, l Layers) error {
	enable := value("remote.storage.enable")
	conflict := func(message string) error {
		return &InvalidError{Key: enable.Option.Key, Value: enable.Text, Message: message}
	}
	switch {
	case !enable.Bool():
		return nil
	case !l.Of("remote.log.storage.system.enable").Bool():
		return conflict("Tiered Storage functionality is disabled in the broker. Topic cannot be configured with remote log storage.")
	case slices.Contains(value("cleanup.policy").Items(), "compact"):
		return conflict("Remote log storage only supports topics with cleanup.policy=delete or cleanup.policy being an empty list.")
	}
	for _, key := range []string{"retention.bytes", "retention.ms"} {
		v := value("local." + key)
		switch total, local := value(key).Int64(), v.Int64(); {
		case local == -2:
		case total >= 0 && local == -1:
			return refuse(v, fmt.Sprintf("Value must not be -1 as %s value is set as %d.", key, total))
		case total >= 0 && local > total:
			return refuse(v, fmt.Sprintf("Value must not be more than %s property value: %d", key, total))
		case local != total && value("remote.log.copy.disable").Bool():
			return conflict(fmt.Sprintf("When `remote.log.copy.disable` is set to true, the `local.%s` and `%[1]s` must be set to the identical value "+
				"because there will be no more logs copied to the remote storage.", key))
		}
	}
	return checkCopyLag(value, "")
}

// checkCopyLag refuses a copy lag beyond the local retention. prefix is "log." for a broker's keys.
func checkCopyLag(value func(key string) Value, prefix string) error {
	for _, unit := range []string{"bytes", "ms"} {
		lag, local := value("remote.copy.lag."+unit), value("local.retention."+unit).Int64()
		if local == -2 {
			local = value("retention." + unit).Int64()
		}
		if local >= 0 && lag.Int64() > local {
			key := prefix + lag.Option.Key
			return &InvalidError{Key: key, Value: lag.Text,
				Message: fmt.Sprintf("%sValue must not exceed %slocal.retention.%s (effective value: %d)", head(key, lag.Text), prefix, unit, local)}
		}
	}
	return nil
}

// checkRemoteURL keeps credentials out of a value that DescribeConfigs shows.
func checkRemoteURL(_ map[string]string, l Layers) error {
	switch address := l.Of("remote.log.storage.url").Text; {
	case address == "", strings.HasPrefix(address, "file://") && address != "file://":
	case !strings.HasPrefix(address, "s3://") || strings.Contains(address, "@"):
		return errors.New("remote.log.storage.url must be s3://BUCKET/PREFIX or file://DIRECTORY, without credentials")
	}
	return nil
}
