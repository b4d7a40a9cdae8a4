package quire;

import java.util.HashMap;
import java.util.Map;
import javassist.util.proxy.Proxy;
import javassist.util.proxy.ProxyFactory;
import org.objenesis.ObjenesisHelper;

/** An object of one of Kafka's types that answers a few methods. Any other call marks the test as one that needs Kafka's internals. */
final class StandIn<T> {
    interface Answer {
        Object to(Object[] args) throws Exception;
    }

    private static final ClassValue<Class<?>> SUBCLASSES = new ClassValue<>() {
        @Override
        protected Class<?> computeValue(Class<?> type) {
            ProxyFactory factory = new ProxyFactory();
            if (type.isInterface()) {
                factory.setInterfaces(new Class<?>[] {type});
            } else {
                factory.setSuperclass(type);
            }
            // Scala's default arguments are methods, which must keep their code.
            factory.setFilter(m -> m.getDeclaringClass() != Object.class && !m.getName().contains("$default$"));
            return factory.createClass();
        }
    };

    private final Class<T> type;
    private final Map<String, Answer> answers = new HashMap<>();

    StandIn(Class<T> type) {
        this.type = type;
    }

    StandIn<T> on(String method, Answer answer) {
        answers.put(method, answer);
        return this;
    }

    T make() {
        Proxy proxy = (Proxy) ObjenesisHelper.newInstance(SUBCLASSES.get(type));
        proxy.setHandler((self, method, original, args) -> {
            Answer answer = answers.get(method.getName());
            if (answer == null) {
                throw missing(type.getSimpleName() + "." + method.getName());
            }
            return answer.to(args);
        });
        return type.cast(proxy);
    }

    static Error missing(String what) {
        Results.note("internals:" + what);
        return new Error("The test needs Kafka's internals: " + what);
    }
}
