package io.github.quirelog.quiretest;

import java.io.File;
import java.io.IOException;
import java.io.InputStream;
import java.nio.channels.FileChannel;
import java.nio.charset.StandardCharsets;
import java.nio.file.DirectoryStream;
import java.nio.file.FileAlreadyExistsException;
import java.nio.file.FileSystemException;
import java.nio.file.Files;
import java.nio.file.LinkOption;
import java.nio.file.Path;
import java.nio.file.StandardCopyOption;
import java.nio.file.StandardOpenOption;
import java.nio.file.attribute.PosixFilePermission;
import java.nio.file.attribute.PosixFilePermissions;
import java.nio.file.attribute.UserPrincipal;
import java.util.ArrayList;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.TimeUnit;

/**
 * Runs the binary in the jar. Each user has one copy of it in the temporary directory, which another version replaces.
 * A JVM holds that directory's lock from looking for the copy until the process runs.
 */
final class Binary {
    private static final Set<PosixFilePermission> PRIVATE = PosixFilePermissions.fromString("rwx------");
    private static final int LOCK_TIMEOUT_SECONDS = 60;
    /** A file lock belongs to the whole JVM, and so does a string constant, whichever class loader uses it. */
    private static final Object JVM_LOCK = "io.github.quirelog.quiretest.Binary.lock";

    private Binary() {
    }

    static Process run(List<String> arguments) {
        String named = System.getenv("QUIRE_BINARY");
        if (named != null && !named.isEmpty()) {
            return spawn(named, arguments);
        }
        String platform = platform();
        try (InputStream identity = Binary.class.getResourceAsStream(platform + "/identity")) {
            if (identity == null) {
                throw new QuireException("this quiretest has no binary for " + platform + ": build it for that, or set QUIRE_BINARY");
            }
            String[] hashAndSize = new String(identity.readAllBytes(), StandardCharsets.US_ASCII).split(" ");
            Path directory = privateDirectory();
            Path file = directory.resolve("quire-" + hashAndSize[0] + (platform.startsWith("windows") ? ".exe" : ""));
            synchronized (JVM_LOCK) {
                try (FileChannel lock = FileChannel.open(directory.resolve("lock"), StandardOpenOption.CREATE, StandardOpenOption.WRITE)) {
                    acquire(lock);
                    if (!Files.exists(file) || Files.size(file) != Long.parseLong(hashAndSize[1])) {
                        extract(platform + "/quire", file);
                    }
                    return spawn(file.toString(), arguments);
                }
            }
        } catch (IOException e) {
            throw new QuireException("cannot extract the broker into " + System.getProperty("java.io.tmpdir") + ": " + e, e);
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
            throw new QuireException("interrupted while another JVM extracted the broker", e);
        }
    }

    /** Names this platform as Go does. */
    private static String platform() {
        String os = System.getProperty("os.name").toLowerCase(Locale.ROOT).split(" ")[0];
        String arch = System.getProperty("os.arch");
        return (os.equals("mac") ? "darwin" : os) + "/" + Map.of("x86_64", "amd64", "aarch64", "arm64").getOrDefault(arch, arch);
    }

    /** Returns a directory in which no other user can have put a program. */
    private static Path privateDirectory() throws IOException {
        Path temporary = Path.of(System.getProperty("java.io.tmpdir")).toAbsolutePath();
        Path probe = Files.createTempFile(temporary, "quiretest", null); // in a container, the user may have no name to look up
        UserPrincipal user = Files.getOwner(probe);
        Files.delete(probe);
        Path directory = temporary.resolve("quiretest-" + user.getName().replaceAll("\\W", "_"));
        if (!temporary.getFileSystem().supportedFileAttributeViews().contains("posix")) {
            return Files.createDirectories(directory); // on Windows, each user has a temporary directory
        }
        try {
            Files.createDirectory(directory, PosixFilePermissions.asFileAttribute(PRIVATE));
        } catch (FileAlreadyExistsException e) {
            boolean own = Files.getOwner(directory, LinkOption.NOFOLLOW_LINKS).equals(user);
            if (!own || !Files.getPosixFilePermissions(directory, LinkOption.NOFOLLOW_LINKS).equals(PRIVATE)) {
                throw new IOException(directory + " is not private to this user: delete it, or set java.io.tmpdir", e);
            }
        }
        return directory;
    }

    private static void acquire(FileChannel lock) throws IOException, InterruptedException {
        long deadline = System.nanoTime() + TimeUnit.SECONDS.toNanos(LOCK_TIMEOUT_SECONDS);
        while (lock.tryLock() == null) {
            if (System.nanoTime() - deadline > 0) {
                throw new IOException("another JVM has held the lock for " + LOCK_TIMEOUT_SECONDS + " s");
            }
            Thread.sleep(5);
        }
    }

    private static void extract(String resource, Path file) throws IOException {
        try (DirectoryStream<Path> older = Files.newDirectoryStream(file.getParent(), "quire-*")) {
            for (Path other : older) {
                try {
                    Files.delete(other);
                } catch (FileSystemException e) { // Windows keeps a program that runs
                    System.err.println("quiretest: cannot delete an older broker yet: " + e);
                }
            }
        }
        Path partial = file.resolveSibling("quire-partial");
        try (InputStream content = Binary.class.getResourceAsStream(resource)) {
            Files.copy(content, partial);
        }
        if (!partial.toFile().setExecutable(true)) {
            throw new IOException("cannot make " + partial + " executable");
        }
        Files.move(partial, file, StandardCopyOption.ATOMIC_MOVE);
    }

    private static Process spawn(String program, List<String> arguments) {
        List<String> command = new ArrayList<>(List.of(program));
        for (String argument : arguments) { // on Windows, Java passes a quote on as it is, and the program would drop it
            command.add(File.separatorChar == '\\' ? argument.replaceAll("(\\\\*)\"", "$1$1\\\\\"") : argument);
        }
        try {
            return new ProcessBuilder(command).start();
        } catch (IOException e) {
            Path file = Path.of(program);
            String advice = ". The file is not executable, or its file system is mounted noexec: "
                + "set java.io.tmpdir to another directory, or QUIRE_BINARY to a copy that may run";
            throw new QuireException(e.getMessage() + (Files.exists(file) && !Files.isExecutable(file) ? advice : ""), e);
        }
    }
}
