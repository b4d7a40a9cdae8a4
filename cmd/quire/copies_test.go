package main

import (
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// A copy keeps the promises of its original. A new kind of copy or promise is one more line in these lists,
// and the test fails until each of its cells is filled.
var (
	kindsOfCopies = []string{
		"standby", "way back", "late records", "backup", "restore", "repartitioning", "tiered segments", "set-aside and stray logs",
		"dead letters",
	}
	promises = []string{staysErased, staysClosed, deletesNothing, staysWritten, staysDurable}
)

const (
	staysErased    = "an erased key stays erased"
	staysClosed    = "who may not read the original may not read the copy"
	deletesNothing = "making or using a copy deletes no record of the original"
	staysWritten   = "what a command has written is there afterwards"
	staysDurable   = "a promoted copy is no less durable than its original"
)

// A cell has the tests that show a promise for a kind of copy, or says why there are none.
type cell struct {
	tests       []string
	cannotApply string
	notKept     string // what an operator must do instead
}

func shownBy(tests ...string) cell { return cell{tests: tests} }

var (
	neverPromoted = cell{cannotApply: "only a mirror's copy is promoted"}
	sameTopic     = cell{cannotApply: "clients can read these records only through their topic, with its ACLs"}
	noCommand     = cell{cannotApply: "the brokers write them, and no command"}
)

var promisesOfCopies = map[string]map[string]cell{
	staysErased: {
		"standby":                  shownBy("TestAnErasureReachesTheCopy", "TestAnErasureReachesTheBatchesThatAreNotWrittenYet"),
		"way back":                 shownBy("TestErasuresSurviveARoundTrip", "TestRoundTripHistories"),
		"late records":             shownBy("TestAnExportHasNoErasedRecord", "TestLateRecordsAreRestoredByTheRulesOfALoss"),
		"backup":                   shownBy("TestAPruneRemovesErasedAndDeletedRecords", "TestErasedRemoteRecordLeavesTheNextBackup"),
		"restore":                  shownBy("TestRestoreLeavesErasedRecordsOut", "TestAnOlderBackupBringsNoErasedKeyToAnotherCluster"),
		"repartitioning":           {notKept: "a key that is erased after it was copied must be erased from the new topic too"},
		"tiered segments":          shownBy("TestEraseCrashesAtEveryStep", "TestOldVersionsAreDeletedOrNamed"),
		"set-aside and stray logs": shownBy("TestLostRecordsAreErasedAndOtherwiseKept", "TestEraseScanReportsWhatItCannotSearch"),
		"dead letters":             {notKept: "the key must be erased from the dead-letter topic too"},
	},
	staysClosed: {
		"standby":                  shownBy("TestAMirrorChangesAndRemovesOnlyWhatItHasGranted", "TestACopyDoesNotExistWithoutItsDeny"),
		"way back":                 shownBy("TestWithdrawnAccessReachesTheHomeCluster", "TestRoundTripHistories"),
		"late records":             {cannotApply: "they return to a topic of the same name, or go to the operator's own files"},
		"backup":                   shownBy("TestDirectoryIsPrivateAndListed", "TestRightsAreNeeded"),
		"restore":                  shownBy("TestAChosenTopicKeepsItsDeny", "TestSecurityIsRestored"),
		"repartitioning":           shownBy("TestTheTargetGetsTheACLsOfTheSource"),
		"tiered segments":          sameTopic,
		"set-aside and stray logs": sameTopic,
		"dead letters":             {notKept: "a dead-letter topic can serve many topics, and needs ACLs of its own"},
	},
	deletesNothing: {
		"standby":                  shownBy("TestAMirrorInTheOtherDirectionWaits", "TestTheEndOfARehearsalDeletesNothingFromBeforeIt"),
		"way back":                 shownBy("TestTheHomeClusterKeepsItsRecordsAndConfigs", "TestRoundTripHistories"),
		"late records":             shownBy("TestAReversalExportsWhatAShorterRetentionHasDeleted"),
		"backup":                   {cannotApply: "a backup only reads the topics"},
		"restore":                  shownBy("TestRestoreStartsOverOrRefuses"),
		"repartitioning":           {cannotApply: "the command only reads the source"},
		"tiered segments":          shownBy("TestReplicaWithAnotherStoreKeepsItsSegments"),
		"set-aside and stray logs": shownBy("TestStrayThatMayBeTheOnlyCopyWaitsForAnOperator", "TestAStrayReplacesNoNewerRecord"),
		"dead letters":             {cannotApply: "a dead letter changes only the state of its share group"},
	},
	staysWritten: {
		"standby":                  shownBy("TestRecordsTopicsAndConfigsAreFollowed", "TestConfigsOfAnOldKafkaAreTranslated"),
		"way back":                 shownBy("TestTheWayHomeDeletesNothingThatTheStandbyWasToldToKeep"),
		"late records":             shownBy("TestRecordsThatTheSuccessorDeletesSoonerAreExported"),
		"backup":                   shownBy("TestBackupBesideAPrune", "TestLossDoesNotHideTheLastRealBackup"),
		"restore":                  shownBy("TestARestoreThatRetentionWouldUndoNeedsAChoice", "TestDefaultsOfTheTargetDeleteNothing"),
		"repartitioning":           {notKept: "--finish only warns of records beyond the retention; --config retention.ms=-1 keeps them"},
		"tiered segments":          noCommand,
		"set-aside and stray logs": shownBy("TestLossIsRestoredFromWhatWasSetAside", "TestAStrayIsPutBack"),
		"dead letters":             noCommand,
	},
	staysDurable: {
		"standby":                  shownBy("TestACopyIsAsDurableAsItsSource"),
		"way back":                 shownBy("TestRoundTripHistories"),
		"late records":             neverPromoted,
		"backup":                   neverPromoted,
		"restore":                  neverPromoted,
		"repartitioning":           neverPromoted,
		"tiered segments":          neverPromoted,
		"set-aside and stray logs": neverPromoted,
		"dead letters":             neverPromoted,
	},
}

func TestEveryCopyAnswersForEveryPromise(t *testing.T) {
	declaration, exists := regexp.MustCompile(`\nfunc (Test\w+)\(`), map[string]bool{}
	for _, text := range sourceFiles(t, ".go") {
		for _, found := range declaration.FindAllStringSubmatch(text, -1) {
			exists[found[1]] = true
		}
	}
	if rows := slices.Sorted(maps.Keys(promisesOfCopies)); !slices.Equal(rows, slices.Sorted(slices.Values(promises))) {
		t.Errorf("the table has the rows %q", rows)
	}
	for promise, row := range promisesOfCopies {
		if len(row) > len(kindsOfCopies) {
			t.Errorf("%s: a cell is for no known kind of copy", promise)
		}
		for _, kind := range kindsOfCopies {
			c := row[kind]
			answers := []string{strings.Join(c.tests, ""), c.cannotApply, c.notKept}
			if len(slices.DeleteFunc(answers, func(s string) bool { return s == "" })) != 1 {
				t.Errorf("%s, %s: the cell needs either its tests or a reason", promise, kind)
			}
			for _, name := range c.tests {
				if !exists[name] {
					t.Errorf("%s, %s: %s does not exist", promise, kind, name)
				}
			}
		}
	}
}
