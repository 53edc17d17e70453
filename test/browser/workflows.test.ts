// The Workflows page: what it opens on, its filters and links, and one customer's run among many.
import { streamText } from 'ai'
import { type Althing, open, reject } from 'althing'
import { durable } from 'althing/ai'
import { serveConsole } from 'althing/console'
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest'
import { eachAtOnce } from '../../src/blocks/files/tree-walk.ts'
import { TransactionService } from '../../src/blocks/transactions/transaction-service.ts'
import { engine } from '../../src/blocks/workflows/api/workflow-service.ts'
import { pathOf, queueOf, updated } from '../../src/blocks/workflows/model/run-record.ts'
import { newRecord } from '../../src/blocks/workflows/commits/run-start.ts'
import { finish, modelOf, text } from '../../src/frameworks/ai/turn-scene.test-support.ts'
import { effort } from '../levels/level.ts'
import { removeScratchFolders, scratchFolder } from '../processes/support/scratch-folder.ts'
import { TestBrowser } from './browser.test-support.ts'
import type { KeySearch } from '../../src/blocks/workflows/adapters/keys/key-search.ts'

let browser: TestBrowser

beforeAll(async () => void (browser = await TestBrowser.start()))
afterAll(() => browser.close().then(removeScratchFolders))

async function serve() {
  const althing = await open(`file:${scratchFolder('workflows')}`, { timeout: '1m' })
  const { page } = browser
  onTestFinished(() => page.goto('about:blank').then(() => althing.close()))
  const { url } = await serveConsole({ althing, listen: '127.0.0.1:0', alerts: false })
  return { althing, page, address: `${url}#/workflows` }
}

const part = (name: string) => browser.page.locator(`[data-test=${name}]`)
const press = (name: string) => browser.page.getByRole('button', { name, exact: true }).click()
const follow = (name: string) => browser.page.getByRole('link', { name, exact: true }).first().click()
const listedIds = () => part('transactions').locator('td:first-child').allTextContents()
const cellOf = (name: string, head: string) =>
  part('definitions').locator('tr', { hasText: name }).locator(`[data-head="${head}"]`)

/** Stores ended runs of `order` without running them. They belong to 1,000 customers, and one in seven has failed. */
async function storeEndedRuns({ raw: store, world }: Althing, count: number): Promise<void> {
  await using service = new TransactionService({ store, world })
  const { runs, search } = service[engine].parts
  const form = { kind: 'saga', queue: queueOf('order') } as const
  const perCommit = 5
  const storeFrom = async (first: number): Promise<void> => {
    const starts = Array.from({ length: perCommit }, (_, offset) => {
      const i = first + offset
      const record = updated(newRecord(world, form, i, { key: `customer-${i % 1_000}` }), {
        dispatch: { job: undefined },
      })
      return { do: 'start', path: pathOf('order', `order-${i}`), record } as const
    })
    await runs.commit({ changes: starts })
    const ends = starts.map(({ path, record }, offset) => {
      const outcome =
        (first + offset) % 7 === 0
          ? ({ state: 'aborted', reason: 'failed', error: 'charge: declined' } as const)
          : ({ state: 'completed' } as const)
      const end = { status: { ...outcome, endMs: world.clock.wallMs() }, keepMs: record.retention.keepMs }
      return { do: 'end', run: runs.started(path, record), end, inbox: 'empty' } as const
    })
    await runs.commit({ changes: ends })
  }
  const firsts = Array.from({ length: count / perCommit }, (_, i) => i * perCommit)
  await eachAtOnce(firsts.splice(0, 2_000 / perCommit), storeFrom, 100)
  // Workers index a store once it is no longer small. This one grows faster than they look.
  await (search as KeySearch).sweep(world.clock.wallMs(), new AbortController().signal)
  await eachAtOnce(firsts, storeFrom, 100)
}

const count = effort(200, 100_000)

test(`one customer's failed run is found among ${count} ended runs, and resumed`, async () => {
  const { althing, page, address } = await serve()
  const effects: string[] = []
  let isShippingDown = false
  const orders = althing.workflows.open('order', async (workflow, item: string) => {
    await workflow.step('charge', () => void effects.push(`charge ${item}`))
    const ship = () => (isShippingDown ? Promise.reject(reject('no courier')) : effects.push(`ship ${item}`))
    await workflow.step('ship', ship)
  })
  const key = 'ada@example.com'
  await orders.run('lamp', { id: 'a-lamp', key })
  isShippingDown = true
  await expect(orders.run('vase', { id: 'a-vase', key })).rejects.toThrow('no courier')
  isShippingDown = false
  await orders.run('rug', { id: 'a-rug', key })
  await storeEndedRuns(althing, count)

  await page.goto(address)
  await expect.poll(listedIds).toHaveLength(50)
  expect(await listedIds()).not.toContain('a-vase')
  await expect.poll(() => cellOf('order', 'Workers').locator('summary').textContent()).toBe('1')
  await page.getByLabel('Key').fill(key)
  await expect.poll(listedIds).toEqual(['a-rug', 'a-vase', 'a-lamp'])
  await press('Failed')
  await expect.poll(listedIds).toEqual(['a-vase'])
  await page.reload()
  await expect.poll(listedIds).toEqual(['a-vase'])
  await follow('a-vase')
  await press('Resume')
  await part('preview').getByText('ship').waitFor()
  await page.locator('dialog [type=submit]').click()
  await page.getByText('Completed', { exact: true }).waitFor()
  expect(effects.filter((effect) => effect.endsWith('vase'))).toEqual(['charge vase', 'ship vase'])
  expect(browser.errors).toEqual([])
})

test("an agent's turn lists its calls, with their tokens and the provider's own error", async () => {
  const { althing, page, address } = await serve()
  const replies = [
    [{ type: 'error', error: { message: 'the <b>GPU</b> is busy' } } as const],
    [...text('hi'), finish()],
  ]
  const model = modelOf(() => replies.shift() ?? [])
  const turns = althing.workflows.open('turn', async (workflow) => {
    const settings = durable(workflow, { model }, { modelStep: { backoff: { first: 1, max: 1 } } })
    return await streamText({ ...settings, prompt: 'hello' }).text
  })
  await turns.run(null, { id: 'a1' })
  await page.goto(address)
  await follow('a1')
  await part('steps').getByText('12 in, 5 out (mock-model-id)').waitFor()
  await part('steps').getByText('An earlier attempt failed: the <b>GPU</b> is busy').waitFor()
})

test('on a phone, the page opens on its definitions, and a run links to its key, tags, parent and children', async () => {
  const { althing, page, address } = await serve()
  const [name, key, tag] = ['<b>trip</b>', '<u>李</u> & co'.padEnd(120, 'o'), 'Paris, <img src=x>']
  const expectTextToFit = async () => {
    expect(await page.evaluate('document.documentElement.scrollWidth')).toBeLessThanOrEqual(375)
    expect(await page.locator('#main :is(b, u, img)').count()).toBe(0)
  }
  const legs = althing.workflows.open('leg', async () => {})
  const trips = althing.workflows.open(name, async (workflow, id: string) => {
    await workflow.child('out', legs, null, { id: `${id}-out`, tags: [tag] })
    await workflow.waitFor('return')
  })
  await page.setViewportSize({ width: 375, height: 800 })
  await page.goto(address)
  await page.getByText('No runs are stored.').waitFor()
  await part('definitions').getByRole('link', { name }).waitFor()

  const start = async (id: string, labels: { key: string; tags: string[] }) => {
    await trips.start(id, { id, ...labels })
    await expect.poll(async () => (await trips.status(id)).openSteps).toEqual(['return'])
  }
  await start('t1', { key, tags: [tag, 'vip'] })
  await start('t2', { key: 'bob', tags: ['vip'] })
  await althing.workflows.open('unserved').start(null, { id: 'u1' })
  await page.reload()
  await cellOf('unserved', 'Workers').getByText('No worker').waitFor()
  await expect.poll(listedIds).toEqual(['u1', 't2-out', 't2', 't1-out', 't1'])
  await expectTextToFit()
  await cellOf(name, 'Running').getByRole('link', { name: '2' }).click()
  await expect.poll(listedIds).toEqual(['t2', 't1'])

  const leadsTo = async (link: string, ids: string[]) => {
    await follow('t1')
    await part('steps').waitFor()
    await expectTextToFit()
    await follow(link)
    await expect.poll(listedIds).toEqual(ids)
    await expectTextToFit()
  }
  await leadsTo(key, ['t1'])
  await leadsTo(tag, ['t2-out', 't1-out', 't1'])
  await page.getByLabel('Tags').fill(`${await page.getByLabel('Tags').inputValue()}, vip`)
  await expect.poll(listedIds).toEqual(['t1'])
  await leadsTo('Show its children', ['t1-out'])
  await page.getByLabel('Parent ID').fill('')
  await page.getByText('fill in both').waitFor()
  await page.getByLabel('Parent ID').fill('t2')
  await follow('t2-out')
  await follow(`Workflow ${name} t2`)

  // An action for all that match obeys the filters.
  await follow('bob')
  await press('Unfinished')
  await press('Terminate')
  await page.locator('dialog [type=submit]').click()
  await page.getByText('Accepted for 1.').waitFor()
  expect([(await trips.status('t1')).state, (await trips.status('t2')).state]).toEqual([
    'running',
    'terminated',
  ])

  await page.goto(address)
  await page.getByText('中文').click()
  await page.getByRole('heading', { name: '最新的运行' }).waitFor()
  await expectTextToFit()
  await page.getByText('English').click()
  expect(browser.errors).toEqual([])
})

test('a delayed run shows when it is due', async () => {
  const { althing, page, address } = await serve()
  const at = new Date(2099, 4, 17, 9, 30)
  await althing.workflows.open('reminder').start(null, { id: 'r1', at })
  await page.goto(address)
  await part('transactions')
    .locator('tr', { hasText: /Delayed.*17 May 2099.*09:30/ })
    .waitFor()
  await follow('r1')
  await page
    .locator('.facts')
    .getByText(/17 May 2099.*09:30/)
    .waitFor()
})
