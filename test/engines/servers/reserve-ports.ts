// Ports for servers that a test starts later, or starts again. A port that the system chose is not safe for that: until the server
// listens, the system may give it to any other process. These lie below its range, in blocks that belong to one process each.
import { createServer, type Server } from 'node:net'

const firstPort = 12_000
const blockSize = 50
/** They end at 32,000. Linux chooses ports from 32,768 on, macOS and Windows from 49,152. */
const blockCount = 400

const unused: number[] = []

/** Free TCP ports of 127.0.0.1 that no other test gets while this process lives. */
export async function reservePorts(count: number): Promise<number[]> {
  const ports: number[] = []
  while (ports.length < count) {
    const port = unused.shift()
    if (port === undefined) unused.push(...(await claimBlock()))
    else if (await isFree(port)) ports.push(port)
  }
  return ports
}

/** A block belongs to the process that listens on its first port. */
async function claimBlock(): Promise<number[]> {
  for (let tried = 0; tried < blockCount; tried++) {
    const first = firstPort + ((process.pid + tried) % blockCount) * blockSize
    const claim = await listen(first)
    if (claim === undefined) continue
    claim.unref()
    return Array.from({ length: blockSize - 1 }, (_, index) => first + 1 + index)
  }
  throw new Error(`all ${blockCount} blocks of ports from ${firstPort} on are taken`)
}

async function isFree(port: number): Promise<boolean> {
  const server = await listen(port)
  if (server !== undefined) await new Promise((resolve) => server.close(resolve))
  return server !== undefined
}

function listen(port: number): Promise<Server | undefined> {
  return new Promise((resolve) => {
    const server = createServer((socket) => socket.destroy())
    server.once('error', () => resolve(undefined))
    server.listen(port, '127.0.0.1', () => resolve(server))
  })
}
