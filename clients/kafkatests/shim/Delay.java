package quire;

import java.util.HashSet;
import java.util.List;
import java.util.Set;
import javassist.ClassPool;
import javassist.CtClass;
import javassist.CtMethod;

/** Writes versions of Kafka's classes in which some methods begin with a pause, so that a test loses its race on Kafka. */
public final class Delay {
    private Delay() {
    }

    /** Writes the classes to the directory that the first argument names. The others have the form CLASS#METHOD=MILLISECONDS. */
    public static void main(String[] args) throws Exception {
        Set<CtClass> edited = new HashSet<>();
        for (String delay : List.of(args).subList(1, args.length)) {
            String[] parts = delay.split("[#=]");
            CtClass type = ClassPool.getDefault().get(parts[0]);
            CtMethod[] methods = type.getDeclaredMethods(parts[1]);
            if (methods.length == 0) {
                throw new NoSuchMethodException(delay);
            }
            for (CtMethod method : methods) {
                method.insertBefore("Thread.sleep(" + Long.parseLong(parts[2]) + "L);");
            }
            edited.add(type);
        }
        for (CtClass type : edited) {
            type.writeFile(args[0]);
        }
    }
}
