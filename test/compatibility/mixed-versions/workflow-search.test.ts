import { pathToFileURL } from 'node:url'
import { expect, test, type TestContext } from 'vitest'
import { TransactionService } from '../../../src/blocks/transactions/transaction-service.ts'
import { keys } from '../../../src/blocks/workflows/adapters/keys/run-keys.ts'
import { copyRuns } from '../../../src/blocks/workflows/adapters/keys/run-lists.test-support.ts'
import { builtIndexes } from '../../../src/blocks/workflows/adapters/keys/state-index.ts'
import { fated, idsOf } from '../../../src/blocks/workflows/storage/run-search-cases.test-support.ts'
import { keysUnder, simulate, sleep } from '../../../src/core/block/test-bed.test-support.ts'
import { cachedRelease } from '../../processes/support/previous-release.ts'

async function released({ skip }: TestContext): Promise<typeof TransactionService> {
  const release = await cachedRelease('3928da52')
  if ('missing' in release) return skip(release.missing)
  return (await import(new URL('blocks/transactions/index.js', pathToFileURL(release.entry)).href))
    .TransactionService
}

test('a large store finds the runs that 0.5 starts, ends and restarts, and forgets those that it erases', {
  tags: 'long',
}, async (context) => {
  const Old = await released(context)
  await simulate(async (app) => {
    const { store, world } = app
    const copy = await copyRuns(new TransactionService(app), store)
    await copy(0, 1_100, 1_100)
    const [old, workflows] = [new Old(app), new TransactionService(app)]
    const [oldTurns, turns] = [old.open('old', fated, { perKey: {} }), workflows.open('new', fated)]
    await sleep(world, 20_000)
    expect(await builtIndexes(store, {})).toEqual({ hasStates: true, hasLists: true })
    const hers = async (query = {}) => await idsOf({ workflows }, { key: 'ada', order: 'newest', ...query })
    const start = async (service: TransactionService, name: string, id: string, fate: string, more = {}) => {
      await service.open(name).start(fate, { id, key: 'ada', ...more })
      await sleep(world, 1_000)
    }

    await start(old, 'new', 'started', 'wait')
    await start(workflows, 'old', 'ended', 'fail', { tags: ['web'] })
    expect([await hers(), await hers({ state: 'failed', tags: ['web'] })]).toEqual([
      ['ended', 'started'],
      ['ended'],
    ])
    await start(workflows, 'new', 'restarted', 'complete', { tags: ['web'] })
    await old.open('new').restart('restarted')
    await turns.result('restarted')
    await start(workflows, 'new', 'erased', 'complete', { tags: ['web'] })
    await old.open('new').erase('erased')
    expect(await hers()).toEqual(['restarted', 'ended', 'started'])

    await oldTurns.run('complete', { id: 'alone', key: 'ada' })
    await sleep(world, 240_000)
    expect(await hers()).toEqual(['alone', 'restarted', 'ended', 'started'])
    await turns.terminate('started')
    for (const id of ['started', 'restarted']) await turns.erase(id)
    for (const id of ['ended', 'alone']) await workflows.open('old').erase(id)
    expect((await keysUnder(store, keys.lists)).filter((key) => !key.includes('/order/'))).toEqual([])
  })
})
