import { jsonBytes, objectFromBytes } from '../../../src/core/base/json-bytes.ts'
import type { Connection, Listener, Network } from '../../../src/core/contracts/world.ts'

interface Message {
  readonly ask: 'get' | 'put' | 'gone'
  readonly id: number
  readonly key: string
  readonly value: unknown
}

/** What stands behind the plain caches: it keeps the values, and passes on which copies are old. */
export async function serveSource(network: Network): Promise<Listener> {
  const values = new Map<string, unknown>()
  const members = new Set<Connection>()
  return network.listen('127.0.0.1:0', (connection) => {
    members.add(connection)
    connection.handle({
      closed: () => void members.delete(connection),
      frame: (frame) => {
        const message = objectFromBytes<Message>(frame) as Message
        if (message.ask === 'gone') {
          for (const other of members) if (other !== connection) other.send(frame)
          return
        }
        if (message.ask === 'put') values.set(message.key, message.value)
        connection.send(jsonBytes({ ...message, value: values.get(message.key) }))
      },
    })
  })
}

/**
 * The usual cache of several processes: each has its own copies, a write goes to the source, and a broadcast then tells the others to drop theirs. All goes over one ordered connection, so no
 * invalidation is lost or overtaken: better than it gets in practice.
 */
export class PlainCache<V> {
  readonly #source: Connection
  readonly #copies = new Map<string, V>()
  readonly #waiting = new Map<number, PromiseWithResolvers<V | undefined>>()
  #id = 0

  private constructor(source: Connection) {
    this.#source = source
    source.handle({
      closed: () => {},
      frame: (frame) => {
        const { ask, id, key, value } = objectFromBytes<Message>(frame) as Message
        if (ask === 'gone') this.#copies.delete(key)
        else {
          if (value !== undefined) this.#copies.set(key, value as V)
          this.#waiting.get(id)?.resolve(value as V | undefined)
          this.#waiting.delete(id)
        }
      },
    })
  }

  static async open<V>(network: Network, address: string): Promise<PlainCache<V>> {
    return new PlainCache(await network.connect(address))
  }

  /** The copy here, or else what the source has. */
  get(key: string): V | undefined | Promise<V | undefined> {
    return this.#copies.get(key) ?? this.#ask('get', key)
  }

  async set(key: string, value: V): Promise<void> {
    await this.#ask('put', key, value)
    this.#source.send(jsonBytes({ ask: 'gone', id: 0, key }))
  }

  close(): void {
    this.#source.close()
  }

  #ask(ask: 'get' | 'put', key: string, value?: V): Promise<V | undefined> {
    const answer = Promise.withResolvers<V | undefined>()
    const id = ++this.#id
    this.#waiting.set(id, answer)
    this.#source.send(jsonBytes({ ask, id, key, value }))
    return answer.promise
  }
}
