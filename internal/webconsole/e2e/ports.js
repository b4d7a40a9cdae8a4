import { once } from 'node:events';
import { connect, createServer } from 'node:net';

/** Returns an address for a node to listen on. An open connection holds its port until this process ends, so that nobody else gets it. */
export async function reserveAddress() {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { port } = server.address();
  connect(port, '127.0.0.1').unref();
  const [accepted] = await once(server, 'connection');
  accepted.unref();
  server.close();
  return `127.0.0.1:${port}`;
}
