package quire;

import java.util.regex.Pattern;
import org.junit.jupiter.api.extension.ConditionEvaluationResult;
import org.junit.jupiter.api.extension.ExecutionCondition;
import org.junit.jupiter.api.extension.ExtensionContext;

/** Skips the methods that need Kafka's internals. A filter would hide them from the counts. */
public final class Internals implements ExecutionCondition {
    private static final Pattern METHODS = Pattern.compile(System.getProperty("quire.internals", ""));

    @Override
    public ConditionEvaluationResult evaluateExecutionCondition(ExtensionContext context) {
        var name = context.getTestMethod().map(method -> context.getRequiredTestClass().getName() + "#" + method.getName());
        if (name.isPresent() && METHODS.matcher(name.get()).matches()) {
            return ConditionEvaluationResult.disabled("The test needs Kafka's internals.");
        }
        return ConditionEvaluationResult.enabled(null);
    }
}
