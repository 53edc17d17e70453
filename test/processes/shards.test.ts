// A bank on a sharded store, whose nodes are killed while its keys change shards.
import { type Althing, isAlthingError, open } from 'althing'
import { afterAll, expect, test } from 'vitest'
import { Child, killAllChildren } from './support/child.ts'
import { eventually } from './support/eventually.ts'
import { NodeCluster, timeout, world } from './support/node-cluster.ts'
import { removeScratchFolders } from './support/scratch-folder.ts'

afterAll(async () => {
  await killAllChildren()
  removeScratchFolders()
})

const accounts = Array.from({ length: 12 }, (_, i) => `account/${i}`)

/** Moves money, and counts each move in a key of its own within the same transaction. */
class Teller {
  acknowledged = 0
  unknown = 0
  isStopped = false
  readonly done: Promise<void>

  constructor(althing: Althing, name: string) {
    this.done = this.#work(althing, name)
  }

  async #work({ store }: Althing, name: string): Promise<void> {
    while (!this.isStopped) {
      const first = world.random.integer(0, accounts.length - 1)
      const keys = [accounts[first], accounts[(first + 1) % accounts.length], name] as string[]
      let isSent = false
      try {
        const items = await Promise.all(keys.map((key) => store.get(key)))
        const txn = store.transaction()
        for (const [i, key] of keys.entries())
          txn
            .if(key, 'modRevision', '=', items[i]?.modRevision ?? 0)
            .thenPut(key, Number(items[i]?.value ?? 0) + (i === 0 ? -1 : 1))
        isSent = true
        if ((await txn.commit()).succeeded) this.acknowledged++
      } catch (error) {
        if (!isAlthingError(error) || !error.retryable) throw error
        if (isSent && error.outcome !== 'none') this.unknown++
      }
    }
  }
}

test('no transaction is lost, doubled or torn when nodes are killed during splits and merges', async () => {
  // The shards outgrow this cache, so their keys are on disk.
  const args = ['--cache', '1MiB']
  const cluster = await NodeCluster.startInsecure(3, { args })
  const url = `althing://${cluster.members.map(({ address }) => address).join(',')}?shards=bank&count=2`
  await using althing = await open(url, { world, timeout: '120s' })
  await using hasty = await open(url, { world, timeout })
  const { store, shards } = althing
  const mistyped = Child.command(['get', 'a', '--url', `${cluster.url}?shards=bnak`])
  await mistyped.ending()
  expect(mistyped.errors).toContain('there is no sharded store bnak')
  // So that a transfer takes long enough to be hit.
  await Promise.all(Array.from({ length: 2_000 }, (_, i) => store.put(`ballast/${i}`, 'x'.repeat(4_000))))
  const tellers = ['ann', 'bob', 'cem'].map((name) => ({ name, teller: new Teller(hasty, name) }))
  const moves = (): number => tellers.reduce((sum, { teller }) => sum + teller.acknowledged, 0)
  const [first, second] = (await shards.describe('bank')).shards.map(({ id }) => id) as [number, number]
  for (const change of [() => shards.split('bank', first), () => shards.merge('bank', second, first)]) {
    // It runs the transfer.
    const victim = await cluster.leader()
    await change()
    await victim.kill()
    await eventually('the transfer ends', async () => (await shards.describe('bank')).transfers.length === 0)
    victim.start({ args })
    await victim.ready()
    const before = moves()
    await eventually('money moves', () => moves() > before + 10)
  }
  for (const { teller } of tellers) teller.isStopped = true
  await Promise.all(tellers.map(({ teller }) => teller.done))
  await Promise.all(cluster.members.map((member) => member.kill()))
  for (const member of cluster.members) member.start()

  const { items } = await store.list('account/')
  expect(items.reduce((sum, { value }) => sum + Number(value), 0)).toBe(0)
  for (const { name, teller } of tellers) {
    const counted = Number((await store.get(name))?.value ?? 0)
    expect(counted).toBeGreaterThanOrEqual(teller.acknowledged)
    expect(counted).toBeLessThanOrEqual(teller.acknowledged + teller.unknown)
  }
  expect((await store.list('ballast/', { limit: 1 })).count).toBe(2_000)
})
