package admin

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/quire-log/quire/internal/base/scatter"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/private"
)

const (
	// unreadPath is the route by which a coordinator asks a leader about the records after its groups' offsets.
	unreadPath = "/groups/unread"
	// placesPerQuery keeps a query below queryBytesMax, and its answer below largeResponse.
	placesPerQuery = 10_000
	// These values of its parameter "about" ask for something else than the unread records. Release 0.8.0 ignores the parameter.
	aboutReaders, aboutLetters = "readers", "letters"
)

// askForUnread asks other brokers about their places. Each answer is in the order of its places. It has nil for an unknown place,
// and is cut short after an error.
func (lm *LagMeter) askForUnread(byLeader map[int32][]Place) *scatter.Pending[int32, []*Unread] {
	leaders := slices.Collect(maps.Keys(byLeader))
	if lm.brokers == nil {
		leaders = nil
	}
	return scatter.Ask(leaders, len(leaders), func(leader int32) (all []*Unread, _ error) {
		for places := range slices.Chunk(byLeader[leader], placesPerQuery) {
			some, err := lm.unreadOn(leader, places)
			all = append(all, some...)
			if err != nil {
				return all, err
			}
		}
		return all, nil
	})
}

// unreadOn asks one leader about its places, by Kafka's requests if it does not serve unreadPath.
func (lm *LagMeter) unreadOn(leader int32, places []Place) ([]*Unread, error) {
	ctx, cancel := context.WithTimeout(context.Background(), answerTimeout)
	defer cancel()
	if lm.image().RunsKafka(leader) {
		return lm.unreadByKafkaRequests(ctx, leader, places)
	}
	var answers []*Unread
	err := lm.peers.query(ctx, leader, private.AdminRequest(unreadPath, url.Values{"at": {formatPlaces(places)}}), &answers)
	if _, refused := errors.AsType[refusedError](err); refused { // the route needs Alter on the cluster, which a broker may lack
		return lm.unreadByKafkaRequests(ctx, leader, places)
	}
	if err != nil || len(answers) != len(places) {
		return nil, cmp.Or(err, fmt.Errorf("%d answers for %d offsets", len(answers), len(places)))
	}
	return answers, nil
}

// askAbout asks brokers about their places, and this one by calling own. It leaves out the brokers that fail to answer.
func askAbout[T any](lm *LagMeter, query url.Values, byBroker map[int32][]Place, own func([]Place) T) map[int32]T {
	brokers := slices.Collect(maps.Keys(byBroker))
	pending := scatter.Ask(brokers, len(brokers), func(broker int32) (answer T, _ error) {
		switch {
		case broker == lm.id:
			return own(byBroker[broker]), nil
		case broker < 0 || lm.brokers == nil || lm.image().RunsKafka(broker):
			return answer, errors.ErrUnsupported
		}
		ctx, cancel := context.WithTimeout(context.Background(), answerTimeout)
		defer cancel()
		asked := maps.Clone(query)
		asked.Set("at", formatPlaces(byBroker[broker]))
		err := lm.peers.query(ctx, broker, private.AdminRequest(unreadPath, asked), &answer)
		return answer, err
	})
	answers := map[int32]T{}
	for _, got := range pending.Gather() {
		if got.Err != nil {
			lm.log.Debug("failed to ask about partitions", "broker", got.From, "about", query.Get("about"), "error", got.Err)
			continue
		}
		answers[got.From] = got.Value
	}
	return answers
}

func (a *Server) showUnread(w http.ResponseWriter, r *http.Request) {
	places, err := parsePlaces(a.node.Image(), r.FormValue("at"))
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	var answer any
	switch r.FormValue("about") {
	case aboutReaders:
		answer = a.Lag.ownReaders(places)
	case aboutLetters:
		answer = a.Lag.ownLetters(r.FormValue("of"), places)
	default:
		answer = a.Lag.ownUnread(places)
	}
	w.Header().Set("Content-Type", "application/json")
	if err := json.NewEncoder(w).Encode(answer); err != nil {
		a.node.Log.Debug("failed to answer a query of unread records", "error", err)
	}
}

// formatPlaces writes each place as TOPIC-ID.PARTITION.OFFSET, separated by "~". None of these characters needs escaping in a URL.
func formatPlaces(places []Place) string {
	items := make([]string, len(places))
	for i, p := range places {
		items[i] = p.Topic.ID.String() + "." + strconv.Itoa(int(p.Partition)) + "." + strconv.FormatInt(p.Offset, 10)
	}
	return strings.Join(items, "~")
}

// parsePlaces is the inverse of formatPlaces. It leaves the topic of a place nil if img lacks it.
func parsePlaces(img *metadata.Image, text string) (places []Place, _ error) {
	if strings.Count(text, "~") >= placesPerQuery {
		return nil, fmt.Errorf("at: more than %d offsets", placesPerQuery)
	}
	for item := range strings.SplitSeq(text, "~") {
		topic, numbers, _ := strings.Cut(item, ".")
		partitionText, offsetText, _ := strings.Cut(numbers, ".")
		id, idErr := kmeta.ParseUUID(topic)
		partition, partitionErr := strconv.ParseUint(partitionText, 10, 31)
		offset, offsetErr := strconv.ParseInt(offsetText, 10, 64)
		if cmp.Or(idErr, partitionErr, offsetErr) != nil {
			return nil, fmt.Errorf("at: %.60q is not TOPIC-ID.PARTITION.OFFSET", item)
		}
		places = append(places, Place{img.TopicByID(id), int32(partition), offset})
	}
	return places, nil
}
