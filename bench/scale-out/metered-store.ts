import { PostgresServer, urlAt } from '../../test/engines/servers/postgres-server.ts'
import { MeteredLink } from './metered-link.ts'

export interface Work {
  /** Keys put or deleted. */
  readonly rows: number
  readonly bytesIn: number
  readonly bytesOut: number
}

/** A PostgreSQL server with its default settings, behind a link of its own. */
export class MeteredStore {
  readonly link: MeteredLink
  readonly #server: PostgresServer

  private constructor(server: PostgresServer, link: MeteredLink) {
    this.#server = server
    this.link = link
  }

  static async start(): Promise<MeteredStore> {
    const server = await PostgresServer.start()
    return new MeteredStore(server, await MeteredLink.open(Number(server.address.split(':')[1])))
  }

  get url(): string {
    return urlAt(this.link.address)
  }

  /** Returns a function that reads the work done since now. */
  async meter(): Promise<() => Promise<Work>> {
    const { toServer, fromServer } = this.link
    const since = await this.#number('select revision as n from althing.meta')
    const [inBefore, outBefore] = [toServer.bytes, fromServer.bytes]
    return async () => {
      const [bytesIn, bytesOut] = [toServer.bytes - inBefore, fromServer.bytes - outBefore]
      const rows = await this.#number(`select count(*) as n from althing.history where revision > ${since}`)
      if ((await this.#number('select compact_revision as n from althing.meta')) > since)
        throw new Error('the history was compacted before its rows were counted; use fewer --seconds')
      return { rows, bytesIn, bytesOut }
    }
  }

  async reset(): Promise<void> {
    this.link.bytesPerSecond = Infinity
    await this.#server.query('drop schema if exists althing cascade')
  }

  async stop(): Promise<void> {
    this.link.close()
    await this.#server.stop()
  }

  async #number(query: string): Promise<number> {
    return Number((await this.#server.query(query))[0]?.['n'])
  }
}
