// One copy of a registry that prefers to answer (as Eureka does): it takes everything, and passes it on to the other copy when it can. What does not get
// through gets there with the next renewal of the instance. Arguments: own port, port of the other.
import { createServer, type IncomingMessage } from 'node:http'

interface Entry {
  readonly id: string
  readonly metadata: Readonly<Record<string, string>>
  /** The later write of an instance wins. */
  readonly writtenMs: number
}

const ttlMs = 15_000
const passOnMs = 1_000
const [port, other] = process.argv.slice(2).map(Number)
const entries = new Map<string, Entry>()

async function bodyOf(request: IncomingMessage): Promise<Partial<Entry>> {
  const chunks: Buffer[] = []
  for await (const chunk of request) chunks.push(chunk as Buffer)
  return JSON.parse(Buffer.concat(chunks).toString('utf8')) as Partial<Entry>
}

async function take(request: IncomingMessage): Promise<void> {
  const id = request.url?.split('/').at(-1) ?? ''
  const { metadata = {}, writtenMs } = await bodyOf(request)
  const entry: Entry = { id, metadata, writtenMs: writtenMs ?? Date.now() }
  if ((entries.get(id)?.writtenMs ?? 0) < entry.writtenMs) entries.set(id, entry)
  if (writtenMs !== undefined) return
  const passedOn = fetch(`http://127.0.0.1:${other}${request.url}`, {
    method: 'PUT',
    body: JSON.stringify(entry),
    signal: AbortSignal.timeout(passOnMs),
  })
  passedOn.then((reply) => reply.arrayBuffer()).catch(() => {})
}

createServer((request, response) => {
  if (request.method === 'PUT') {
    void take(request).then(() => response.end('{}'))
    return
  }
  const instances = [...entries.values()].filter(({ writtenMs }) => Date.now() - writtenMs < ttlMs)
  response.end(JSON.stringify({ instances, stale: false, revision: 0 }))
}).listen(port, '127.0.0.1')
