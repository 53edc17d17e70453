import { expect, test } from 'vitest'
import { effort } from '../../../test/levels/level.ts'
import type { KeyValue, Operation, Store } from '../../core/contracts/store.ts'
import { SeededRandom } from '../../testing/world/seeded-random.ts'
import { eventually, GrowingCluster, sleep } from '../node/growing-cluster.test-support.ts'

const keys = Array.from({ length: 30 }, (_, i) => `k${10 + i}`)
const textOf = (kv: KeyValue | undefined) => kv && Buffer.from(kv.value).toString()

/** Writes wide revisions, and records what reads and watches must show. */
class Writer {
  readonly states = new Map<number, [string, string][]>()
  readonly changes: { revision: number; key: string; from?: string | undefined; to?: string | undefined }[] =
    []
  readonly #values = new Map<string, string>()

  async write(store: Store, random: SeededRandom): Promise<void> {
    const changes = keys
      .filter(() => random.chance(0.6))
      .map((key) => {
        const from = this.#values.get(key)
        return { key, from, to: from && random.chance(0.2) ? undefined : `${random.integer(0, 1e6)}` }
      })
    const then = changes.map(
      ({ key, to }): Operation => (to ? { op: 'put', key, value: Buffer.from(to) } : { op: 'delete', key }),
    )
    const { revision } = await store.txn({ then })
    for (const change of changes) {
      this.changes.push({ revision, ...change })
      if (change.to) this.#values.set(change.key, change.to)
      else this.#values.delete(change.key)
    }
    this.states.set(
      revision,
      [...this.#values].sort(([a], [b]) => a.localeCompare(b)),
    )
  }
}

async function checkPast(store: Store, { states, changes }: Writer, random: SeededRandom): Promise<void> {
  const span = { key: random.pick(keys.slice(0, 10)), end: random.pick(keys.slice(20)) }
  const isWanted = (key: string) => key >= span.key && key < span.end
  const [revision, state] = random.pick([...states])
  const { kvs } = await store.range({ ...span, revision })
  expect(kvs.map((kv) => [kv.key, textOf(kv)])).toEqual(state.filter(([key]) => isWanted(key)))
  const expected = changes.filter((change) => change.revision >= revision && isWanted(change.key))
  const seen: Writer['changes'] = []
  for await (const batch of store.watch({
    ...span,
    fromRevision: revision,
    previous: true,
    progressMs: 500,
  })) {
    for (const event of batch.kind === 'events' ? batch.events : []) {
      const { key, modRevision } = event.type === 'put' ? event.kv : event
      const to = event.type === 'put' ? textOf(event.kv) : undefined
      seen.push({ revision: modRevision, key, from: textOf(event.previous), to })
    }
    if (seen.length >= expected.length) break
  }
  expect(seen).toEqual(expected)
}

test.each(Array.from({ length: effort(1, 10) }, (_, i) => i + 1))(
  'a packed history serves every past read and watch across crashes, seed %i',
  async (seed) => {
    const random = new SeededRandom(seed)
    const cluster = new GrowingCluster(seed, 3, () => ({ keepEntries: 0 }))
    const models = () => [...cluster.nodes.values()].map(({ host }) => host.model)
    await cluster.client(async (world) => {
      const [store, writer] = [cluster.store(world), new Writer()]
      for (let i = 0; i < 18; i++)
        await store.txn({ then: [{ op: 'put', key: 'ballast', value: new Uint8Array(1024 * 1024) }] })
      for (const id of [1, 2, 3]) {
        for (let i = 0; i < 20; i++) {
          if (i === 10) cluster.processOf(id).crash('power')
          await writer.write(store, random)
          await checkPast(store, writer, random)
        }
        cluster.processOf(id).restart('power')
        await sleep(world, 3_000)
      }
      await eventually(
        world,
        'equal replicas',
        () => new Set(models().map((each) => each.revision)).size === 1,
      )
      expect(new Set(models().map((each) => JSON.stringify(each.hash()))).size).toBe(1)
      expect(
        models().flatMap((each) => each.history.records(1).filter((record) => 'packed' in record)),
      ).not.toEqual([])
    })
  },
)
