import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { KafkaMock } from './kafka-mock.ts'

const apis = { metadata: 3, apiVersions: 18, createTopics: 19, describeConfigs: 32 } as const
const unknownTopic = 3
const topicExists = 36
const brokerId = 1

interface TopicFacts {
  readonly partitions: number
  readonly configs: readonly (readonly [name: string, value: string])[]
}

/**
 * One broker of {@link KafkaMock}, with the three requests that it lacks for whole programs: this front makes, lists and describes topics of up to four partitions. All else,
 * and so every record, goes to the mock as it is.
 */
export class KafkaFront {
  readonly #mock: KafkaMock
  readonly #topics = new Map<string, TopicFacts>()
  readonly #sockets = new Set<Socket>()
  readonly #server = createServer((client) => void this.#serve(client))

  private constructor(mock: KafkaMock) {
    this.#mock = mock
  }

  static async start(): Promise<KafkaFront> {
    const front = new KafkaFront(await KafkaMock.start(1))
    await once(front.#server.listen(0, '127.0.0.1'), 'listening')
    return front
  }

  get url(): string {
    return `kafka://127.0.0.1:${this.#port}`
  }

  get #port(): number {
    return (this.#server.address() as AddressInfo).port
  }

  async stop(): Promise<void> {
    this.#server.close()
    for (const socket of this.#sockets) socket.destroy()
    await this.#mock.stop()
  }

  async #serve(client: Socket): Promise<void> {
    const mock = connect(Number(this.#mock.brokers.split(':')[1]), '127.0.0.1')
    const both = [client, mock]
    for (const socket of both) this.#sockets.add(socket.setNoDelay().on('error', () => {}))
    const replies = framesOf(mock)
    const ask = async (request: Buffer): Promise<Buffer> => {
      mock.write(framed(request))
      return ((await replies.next()).value as Buffer).subarray(4)
    }
    try {
      for await (const request of framesOf(client))
        client.write(framed(request.subarray(4, 8), await this.#answer(request, ask)))
    } catch {
      // One side has gone.
    }
    for (const socket of both) this.#sockets.delete(socket.destroy())
  }

  async #answer(request: Buffer, ask: (request: Buffer) => Promise<Buffer>): Promise<Buffer> {
    const body = new Fields(request.subarray(8))
    body.text()
    switch (request.readInt16BE(0)) {
      case apis.apiVersions:
        return withOwnVersions(await ask(request))
      case apis.metadata:
        return this.#metadata(body.list(() => body.text()))
      case apis.describeConfigs:
        return this.#configs(
          body.list(() => [body.int(1), body.text(), body.list(() => body.text())][1] as string),
        )
      case apis.createTopics: {
        const [, name, partitions] = [
          body.int(4),
          body.text(),
          body.int(4),
          body.int(2),
          body.int(4),
        ] as const
        const configs = body.list(() => [body.text(), body.text()] as const)
        // The mock makes a topic when it is asked about it.
        await ask(Buffer.concat([int(2, apis.metadata), int(2, 1), int(4, 0), text(''), list([text(name)])]))
        const code = this.#topics.has(name) ? topicExists : 0
        if (code === 0) this.#topics.set(name, { partitions, configs })
        return list([[text(name), int(2, code)]])
      }
      default:
        return await ask(request)
    }
  }

  #metadata(asked: readonly string[]): Buffer {
    const broker = int(4, brokerId)
    const topics = (asked.length > 0 ? asked : [...this.#topics.keys()]).map((name) => {
      const length = this.#topics.get(name)?.partitions ?? 0
      const partitions = Array.from({ length }, (_, i) => [
        int(2, 0),
        int(4, i),
        broker,
        list([broker]),
        list([broker]),
      ])
      return [int(2, length === 0 ? unknownTopic : 0), text(name), int(1, 0), list(partitions)]
    })
    return Buffer.concat([
      list([[broker, text('127.0.0.1'), int(4, this.#port), text('')]]),
      broker,
      list(topics),
    ])
  }

  #configs(names: readonly string[]): Buffer {
    const resources = names.map((name) => {
      const entries = (this.#topics.get(name)?.configs ?? []).map((entry) => [...entry.map(text), int(3, 0)])
      return [int(2, 0), text(''), int(1, 2), text(name), list(entries)]
    })
    return Buffer.concat([int(4, 0), list(resources)])
  }
}

/** The front speaks one version of each of its requests. */
function withOwnVersions(reply: Buffer): Buffer {
  const fields = new Fields(reply)
  if (fields.int(2) !== 0) return reply
  const known = fields.list(() => [fields.int(2), fields.int(2), fields.int(2)])
  const own = [
    [apis.metadata, 1, 1],
    [apis.createTopics, 0, 0],
    [apis.describeConfigs, 0, 0],
  ]
  const all = [...known.filter(([key]) => key !== apis.metadata), ...own]
  return Buffer.concat([int(2, 0), list(all.map((api) => api.map((each) => int(2, each)))), fields.rest])
}

class Fields {
  rest: Buffer

  constructor(bytes: Buffer) {
    this.rest = bytes
  }

  int(bytes: number): number {
    return this.#take(bytes).readIntBE(0, bytes)
  }

  text(): string {
    return this.#take(Math.max(0, this.int(2))).toString()
  }

  list<T>(read: () => T): T[] {
    return Array.from({ length: Math.max(0, this.int(4)) }, read)
  }

  #take(bytes: number): Buffer {
    const taken = this.rest.subarray(0, bytes)
    this.rest = this.rest.subarray(bytes)
    return taken
  }
}

function int(bytes: number, value: number): Buffer {
  const buffer = Buffer.alloc(bytes)
  buffer.writeIntBE(value, 0, bytes)
  return buffer
}

function text(value: string): Buffer {
  return Buffer.concat([int(2, Buffer.byteLength(value)), Buffer.from(value)])
}

function list(items: readonly (Buffer | readonly Buffer[])[]): Buffer {
  return Buffer.concat([int(4, items.length), ...items.flat()])
}

function framed(...parts: readonly Buffer[]): Buffer {
  const body = Buffer.concat(parts)
  return Buffer.concat([int(4, body.length), body])
}

async function* framesOf(socket: Socket): AsyncGenerator<Buffer> {
  let held = Buffer.alloc(0)
  for await (const chunk of socket) {
    held = Buffer.concat([held, chunk as Buffer])
    while (held.length >= 4 && held.length >= 4 + held.readInt32BE(0)) {
      const end = 4 + held.readInt32BE(0)
      yield held.subarray(4, end)
      held = held.subarray(end)
    }
  }
}
