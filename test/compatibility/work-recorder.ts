import { join } from 'node:path'
import type { Althing, OpenOptions } from 'althing'
import { within } from '../processes/support/eventually.ts'
import { scratchFolder } from '../processes/support/scratch-folder.ts'
import { common } from './breaks.ts'
import { type Contents, readAll, testMasterKey, writeAll } from './contents.ts'
import { type Scenario, secondClient } from './in-flight/scenario.ts'
import { type Scenarios, scenarios } from './in-flight/scenarios.ts'
import { type ServerKind, type SetUp, withServers } from './outside-servers.ts'
import type { Release } from './release.ts'
import { packFolder, store, storeJson, unpackFolder } from './stored-data.ts'

/** Does not wait: the client's server may be gone, and one of its actors never returns. */
export function abandon(althing: Althing): void {
  void Promise.allSettled([althing.close(), althing.raw.close()])
}

/** Lets a release write data and unfinished work of every block, and stores the samples in `testdata/PLACE`. */
export class WorkRecorder {
  readonly #release: Release
  readonly #place: string
  /** The release whose behaviour the clients have, such as `0.7`. */
  readonly #behaviour: string

  constructor(release: Release, place: string, behaviour = release.version.replace(/\.\d+$/, '')) {
    this.#release = release
    this.#place = place
    this.#behaviour = behaviour
  }

  /** Resolves with a client that still holds locks and a job: copy the data while it is open. */
  async fill(
    name: string,
    connect: (isLast: boolean) => Promise<Althing>,
    more?: Scenarios,
  ): Promise<Althing> {
    const notes: Record<string, unknown> = {}
    const begin = async (isInterrupted: boolean): Promise<Althing> => {
      const althing = await connect(isInterrupted)
      for (const [title, scenario] of Object.entries({ ...more, ...scenarios }))
        if ((scenario.isInterrupted ?? false) === isInterrupted && this.#canBegin(scenario))
          notes[title] = (await within(title, scenario.begin(althing, this.#release), 60_000)) ?? null
      return althing
    }
    await (await begin(false)).close()
    const althing = await begin(true)
    await writeAll(secondClient(althing, this.#release, { configKeys: [testMasterKey] }))
    const leases = (await althing.raw.leases()).map(({ lease }) => lease)
    storeJson(`${this.#place}/${name}.work.json`, { leases, ...notes })
    return althing
  }

  async recordFolder(name: string, openFirst: (directory: string) => Promise<Althing>): Promise<void> {
    const scratch = scratchFolder(name)
    const first = await this.fill(name, () => openFirst(join(scratch, 'first')))
    const contents = await readAll(first)
    const packed = packFolder(join(scratch, 'first'))
    unpackFolder(packed, join(scratch, 'second'))
    const second = await this.#release.main.open(`file:${join(scratch, 'second')}`, {
      configKeys: [testMasterKey],
    })
    store(`${this.#place}/${name}.json.gz`, packed)
    storeJson(`${this.#place}/${name}.contents.json`, common(contents, await readAll(second)) as Contents)
    await second.close()
    abandon(first)
  }

  async recordServers(
    name: string,
    setUp: SetUp<ServerKind>,
    connect: (url: string, options: OpenOptions, isLast: boolean) => Promise<Althing>,
  ): Promise<void> {
    await withServers(setUp, async (servers, options) => {
      const { url, scenarios: more } = servers.store
      const althing = await this.fill(name, (isLast) => connect(url, options, isLast), more)
      const contents = await readAll(althing)
      storeJson(`${this.#place}/${name}.contents.json`, common(contents, await readAll(althing)) as Contents)
      for (const [role, server] of Object.entries(servers))
        store(`${this.#place}/${name}.${role}.json.gz`, await server.dump())
      abandon(althing)
    })
  }

  #canBegin({ since = this.#behaviour, until = this.#behaviour }: Scenario<unknown>): boolean {
    const comparedTo = (other: string): number =>
      this.#behaviour.localeCompare(other, 'en', { numeric: true })
    return comparedTo(since) >= 0 && comparedTo(until) <= 0
  }
}
