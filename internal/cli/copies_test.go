package cli_test

import (
	"fmt"
	"io/fs"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/quire-log/quire/internal/testing/must"
)

// A copy keeps the promises of its original. A new kind of copy or promise is one more line in these lists,
// and the test fails until each of its cells is filled.
var (
	// A kind has no maker if it needs lost disks, a second writer or a bucket.
	kindsOfCopies = map[string]func(*scene) topicAt{
		"standby":                  (*scene).standby,
		"way back":                 nil,
		"late records":             nil,
		"backup":                   (*scene).backupInNewCluster,
		"restore":                  (*scene).renamedRestore,
		"repartitioning":           (*scene).repartitioned,
		"quire copy":               (*scene).copied,
		"tiered segments":          nil,
		"set-aside and stray logs": nil,
		"dead letters":             (*scene).deadLetters,
		"tables":                   nil, // they are no topics
	}
	promises = map[string]func(*scene, func() topicAt){
		staysErased:    checkStaysErased,
		staysClosed:    checkStaysClosed,
		deletesNothing: checkDeletesNothing,
		staysWritten:   checkStaysWritten,
		staysDurable:   checkStaysDurable,
	}
)

const (
	staysErased    = "an erased key stays erased"
	staysClosed    = "who may not read the original may not read the copy"
	deletesNothing = "making or using a copy deletes no record of the original"
	staysWritten   = "what a command has written is there afterwards"
	staysDurable   = "a promoted copy is no less durable than its original"
)

// A cell runs the contract of its promise on its kind of copy, or names the tests that show the promise, or both.
// Otherwise it says why the promise cannot apply.
type cell struct {
	runs        bool
	tests       []string
	cannotApply string
}

func runs(alsoShownBy ...string) cell { return cell{runs: true, tests: alsoShownBy} }
func shownBy(tests ...string) cell    { return cell{tests: tests} }

var (
	neverPromoted = cell{cannotApply: "it never takes the place of its topic"}
	sameTopic     = cell{cannotApply: "a request for them needs Read on their topic, or Alter on the cluster, which can grant that"}
)

var promisesOfCopies = map[string]map[string]cell{
	staysErased: {
		"standby":                  runs("TestAnErasureReachesTheCopy", "TestAnErasureReachesTheBatchesThatAreNotWrittenYet"),
		"way back":                 shownBy("TestErasuresSurviveARoundTrip", "TestRoundTripHistories"),
		"late records":             shownBy("TestAnExportHasNoErasedRecord", "TestLateRecordsAreRestoredByTheRulesOfALoss"),
		"backup":                   runs("TestAPruneRemovesErasedAndDeletedRecords", "TestErasedRemoteRecordLeavesTheNextBackup"),
		"restore":                  runs("TestRestoreLeavesErasedRecordsOut", "TestAnOlderBackupBringsNoErasedKeyToAnotherCluster"),
		"repartitioning":           runs(),
		"quire copy":               runs("TestAnErasureDuringACopyReachesTheTarget", "TestACopyBringsNoKeyBackThatWasErasedFromItsTarget"),
		"tiered segments":          shownBy("TestEraseCrashesAtEveryStep", "TestOldVersionsAreDeletedOrNamed"),
		"set-aside and stray logs": shownBy("TestLostRecordsAreErasedAndOtherwiseKept", "TestEraseScanReportsWhatItCannotSearch"),
		"tables":                   shownBy("TestTableHistories", "TestAnErasureReachesTheTablesOfAReader", "TestAStoppedTableStillErases"),
		"dead letters":             runs(),
	},
	staysClosed: {
		"standby":                  runs("TestAMirrorChangesAndRemovesOnlyWhatItHasGranted", "TestACopyDoesNotExistWithoutItsDeny"),
		"way back":                 shownBy("TestWithdrawnAccessReachesTheHomeCluster", "TestRoundTripHistories"),
		"late records":             {cannotApply: "they return to a topic of the same name, or go to files that only the operator reads"},
		"backup":                   runs("TestDirectoryIsPrivateAndListed", "TestRightsAreNeeded"),
		"restore":                  runs("TestAChosenTopicKeepsItsDeny", "TestSecurityIsRestored"),
		"repartitioning":           runs("TestTheTargetGetsTheACLsOfTheSource"),
		"quire copy":               runs("TestACopyOpensItsRecordsToNobodyElse"),
		"tiered segments":          sameTopic,
		"set-aside and stray logs": sameTopic,
		"tables":                   shownBy("TestANewTableNeedsAChoice", "TestAnErasureReachesTheTablesOfAReader", "TestATableDropsFields"),
		"dead letters":             runs(),
	},
	deletesNothing: {
		"standby":                  runs("TestAMirrorInTheOtherDirectionWaits", "TestTheEndOfARehearsalDeletesNothingFromBeforeIt"),
		"way back":                 shownBy("TestTheHomeClusterKeepsItsRecordsAndConfigs", "TestRoundTripHistories"),
		"late records":             shownBy("TestAReversalExportsWhatAShorterRetentionHasDeleted"),
		"backup":                   runs(),
		"restore":                  runs("TestRestoreStartsOverOrRefuses"),
		"repartitioning":           runs(),
		"quire copy":               runs(),
		"tiered segments":          shownBy("TestReplicaWithAnotherStoreKeepsItsSegments"),
		"set-aside and stray logs": shownBy("TestStrayThatMayBeTheOnlyCopyWaitsForAnOperator", "TestAStrayReplacesNoNewerRecord"),
		"tables":                   {cannotApply: "its writer only reads the topic"},
		"dead letters":             runs(),
	},
	staysWritten: {
		"standby":                  shownBy("TestRecordsTopicsAndConfigsAreFollowed", "TestConfigsOfAnOldKafkaAreTranslated"),
		"way back":                 shownBy("TestTheWayHomeDeletesNothingThatTheStandbyWasToldToKeep"),
		"late records":             shownBy("TestRecordsThatTheSuccessorDeletesSoonerAreExported"),
		"backup":                   runs("TestBackupBesideAPrune", "TestLossDoesNotHideTheLastRealBackup"),
		"restore":                  runs("TestARestoreThatRetentionWouldUndoNeedsAChoice", "TestDefaultsOfTheTargetDeleteNothing"),
		"repartitioning":           runs(),
		"quire copy":               shownBy("TestACopyThatRetentionWouldUndoNeedsAChoice"),
		"tiered segments":          {cannotApply: "the brokers write them, and no command"},
		"set-aside and stray logs": shownBy("TestLossIsRestoredFromWhatWasSetAside", "TestAStrayIsPutBack"),
		"tables":                   shownBy("TestARowStaysForKeepAndLittleLonger", "TestAnAccidentAtEachCallToTheStore"),
		"dead letters":             {cannotApply: "a dead letter, and a record that is sent back, has the present time as its timestamp"},
	},
	staysDurable: {
		"standby":                  runs("TestACopyIsAsDurableAsItsSource"),
		"way back":                 shownBy("TestRoundTripHistories"),
		"late records":             neverPromoted,
		"backup":                   runs(),
		"restore":                  runs(),
		"repartitioning":           runs(),
		"quire copy":               runs(),
		"tiered segments":          neverPromoted,
		"set-aside and stray logs": neverPromoted,
		"tables":                   neverPromoted,
		"dead letters":             neverPromoted,
	},
}

func checkStaysErased(s *scene, makeCopy func() topicAt) {
	s.fill(time.Now())
	c := makeCopy()
	s.root.run("erase --topic t --key ann --yes", 0, "No copy is left in topic t.")
	s.passOn()
	c.has("bob")
	s.root.run("erase status", 0, "")
}

func checkStaysClosed(s *scene, makeCopy func() topicAt) {
	s.fill(time.Now())
	s.root.run("kafka-acls --add --deny-principal User:eve --operation Read --topic t", 0, "")
	c := makeCopy()
	c.has("ann", "bob")
	c.site().eve.run("consume "+c.topic, 1, "Read")
}

func checkDeletesNothing(s *scene, makeCopy func() topicAt) {
	s.fill(time.Now())
	c := makeCopy()
	c.has("ann", "bob")
	c.site().root.run("topic delete --yes "+c.topic, 0, "")
	s.at("t").has("ann", "bob")
}

func checkStaysWritten(s *scene, makeCopy func() topicAt) {
	s.fill(time.Now().Add(-2*time.Hour), "retention.ms=1h")
	s.complete = func(u user, line string) {
		u.run(line, 1, "--keep-expired...--drop-expired")
		u.run(line+" --keep-expired", 0, "")
	}
	c := makeCopy()
	c.has("ann", "bob")
	c.site().root.run("topic config "+c.topic+" retention.ms", 0, "retention.ms -1")
}

func checkStaysDurable(s *scene, makeCopy func() topicAt) {
	s.fill(time.Now(), "flush.messages=1")
	c := makeCopy()
	c.site().root.run("topic config "+c.topic+" flush.messages", 0, "flush.messages 1 topic")
}

func TestEveryCopyKeepsEveryPromise(t *testing.T) {
	t.Parallel()
	exists := testNames(t)
	for promise, row := range promisesOfCopies {
		for kind := range row {
			_, isKind := kindsOfCopies[kind]
			if _, isPromise := promises[promise]; !isKind || !isPromise {
				t.Errorf("%s, %s: the cell is for no known promise or kind of copy", promise, kind)
			}
		}
	}
	for promise, contract := range promises {
		for kind, maker := range kindsOfCopies {
			t.Run(fmt.Sprint(promise, "/", kind), func(t *testing.T) {
				c := promisesOfCopies[promise][kind]
				if isShown := c.runs || len(c.tests) > 0; isShown == (c.cannotApply != "") {
					t.Fatal("the cell must either show the promise, or say why it cannot apply")
				}
				for _, name := range c.tests {
					if !exists[name] {
						t.Errorf("%s does not exist", name)
					}
				}
				if c.runs {
					s := newScene(t)
					contract(s, func() topicAt { return maker(s) })
				}
			})
		}
	}
}

// testNames returns the tests of all internal packages.
func testNames(t *testing.T) map[string]bool {
	declaration, names, internal := regexp.MustCompile(`\nfunc (Test\w+)\(`), map[string]bool{}, os.DirFS("..")
	must.Succeed(t, fs.WalkDir(internal, ".", func(name string, entry fs.DirEntry, err error) error {
		if err == nil && entry.Name() == "node_modules" {
			return fs.SkipDir
		}
		if err != nil || !strings.HasSuffix(name, "_test.go") {
			return err
		}
		text, err := fs.ReadFile(internal, name)
		for _, found := range declaration.FindAllSubmatch(text, -1) {
			names[string(found[1])] = true
		}
		return err
	}))
	return names
}
