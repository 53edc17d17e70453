// The sample has three turns of `longChatOf` after `historyOf(20)`, of which the last has a failing save, and a run
// whose results have outlines. Never edit it.
import { readFileSync } from 'node:fs'
import { gunzipSync } from 'node:zlib'
import type { UIMessage } from 'ai'
import { expect, test } from 'vitest'
import { Althing } from '../../src/blocks/althing.ts'
import { deleteKey, putJson } from '../../src/core/block/key-operations.ts'
import { type App, keysUnder, simulate, sleep } from '../../src/core/block/test-bed.test-support.ts'
import { longChatOf } from '../../src/frameworks/ai/long-chat.test-support.ts'

async function opened({ store, world }: App) {
  const packed = readFileSync(new URL('./testdata/shared-messages.json.gz', import.meta.url))
  const { keys, messages } = JSON.parse(gunzipSync(packed).toString()) as {
    keys: object
    messages: UIMessage[]
  }
  await store.txn({ then: Object.entries(keys).map(([key, value]) => putJson(key, value)) })
  return { althing: new Althing(store, { ...world, logger: { log() {} } }), messages }
}

test('stored turns that share their messages are saved, continued and swept', () =>
  simulate(async (app) => {
    const { althing, messages } = await opened(app)
    const { saved, answered, pageOf } = longChatOf(althing, { keepFor: '10m' })
    const [save] = (await althing.workflows.search({ name: 'chat.end' })).runs
    await althing.workflows.open('chat.end').retry(save?.id ?? '')
    await sleep(app.world, 5_000)
    expect(saved).toEqual([messages])
    const page = pageOf(messages)
    await page.sendMessage({ text: 'four' })
    expect(answered).toEqual([page.messages.slice(0, -1)])
    const pages = await keysUnder(app.store, '/althing/bus/live/pages/')
    const shared = Map.groupBy(pages, (key) => key.split('/').at(-2))
    expect(Math.max(...shared.values().map(({ length }) => length))).toBe(3)
    await sleep(app.world, 900_000)
    expect(await keysUnder(app.store, '/althing/bus/live/shared/')).toEqual([])
  }))

test('the stored outlines of a run give its status', () =>
  simulate(async (app) => {
    const { althing } = await opened(app)
    const history = await keysUnder(app.store, '/althing/transactions/history/')
    const prefix = history.findLast((key) => key.endsWith('/outline/00000003-1'))?.split('outline')[0] ?? ''
    await app.store.txn({
      then: ['00000000', '00000001', '00000002'].map((page) => deleteKey(prefix + page)),
    })
    const { steps } = await althing.workflows.open('report').status('1')
    expect(steps.map(({ name, state }) => `${name} ${state}`)).toEqual([
      'fetch done',
      'fetch#2 done',
      'fetch#3 done',
    ])
  }))
