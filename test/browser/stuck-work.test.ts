// Each kind of stuck work, on PostgreSQL and the real clock: the overview names it, and its advice helps.
import { type Althing, open, reject } from 'althing'
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest'
import { PostgresServer } from '../engines/servers/postgres-server.ts'
import { Child, fixture } from '../processes/support/child.ts'
import { TestBrowser } from './browser.test-support.ts'

let browser: TestBrowser
let postgres: PostgresServer

beforeAll(async () => {
  ;[browser, postgres] = await Promise.all([TestBrowser.start(), PostgresServer.start()])
})
afterAll(async () => void (await Promise.all([browser.close(), postgres.stop()])))

const never = () => new Promise<never>(() => {})
const chats = { state: {}, partitions: 1, methods: { say: () => {} } }
const lines: string[] = []
const logger = { log: (_level: string, message: string) => void lines.push(message) }

async function start(): Promise<Althing> {
  const althing = await open(postgres.url, { timeout: '1m', logger })
  onTestFinished(() => althing.close())
  return althing
}

/** The release before: its code is gone once it has closed. */
async function runOldRelease(): Promise<void> {
  const old = await start()
  await old.workflows.open('trial', (run) => run.sleep('month', '30d')).start(1, { id: 'ada' })
  await old.actors.open('chats', chats).host()
  await old.cron.schedule({ name: 'cleanup', every: '1h', run: () => {} })
  await old.queues.open('mails').repeat('digest', 1, { every: '1h' })
  await old.queues.open('letters').add(1)
  await old.drain()
  await old.close()
}

async function causeTrouble(app: Althing, other: Althing, code: { isFixed: boolean }): Promise<void> {
  await app.actors.open('chats', chats).tell('a', 'say')
  app.queues.open('mails').process(() => {})
  await app.queues.open('mails').repeat('daily-digest', 1, { every: '1h' })
  await other.queues.open('mails').repeat('daily-digest', 1, { every: '2h' })
  await app.queues.open('uploads').add(1, { id: 'hangs' })
  app.queues.open('uploads').process(never)
  await app.cron.schedule({ name: 'report', every: '1h', run: () => {} })
  await other.cron.schedule({ name: 'report', every: '2h', run: () => {} })
  await other.cron.schedule({ name: 'sync', every: '1m', run: never })
  const refund = () => code.isFixed || Promise.reject(reject('the account is frozen'))
  const order = app.workflows.open(
    'order',
    async (run, isSoldOut: boolean) => {
      await run.step('charge', () => 1, { compensate: refund })
      if (isSoldOut) await run.step('ship', () => Promise.reject(reject('sold out')))
    },
    { perKey: { concurrency: 1 } },
  )
  await order.start(true, { id: 'first', key: 'ada' })
  await order.start(false, { id: 'second', key: 'ada' })
  await app.queues.open('reports').add('huge', { id: 'report-7' })
  const crashing = () => Child.script(fixture('crashing-worker'), [postgres.url])
  for (let n = 0; n < 3; n++) expect((await crashing().ended).signal).toBe('SIGKILL')
  app.queues.open('reports').process(() => 'fixed')
}

/** The text of each finding, and whether its command alone helps. */
const situations = [
  [/job 'hangs' .* no sign of life/, true],
  [/job 'report-7' .* its process died 3 times/, true],
  [/queue 'letters' .* no process works on it/, true],
  [/'trial' has unfinished runs/, true],
  [/run 'first' of 'order' is parked, and other runs/, true],
  [/no running process declares the schedule 'cleanup'/, true],
  [/no running process declares .*'digest'/, true],
  [/schedule 'report' different times/, false],
  [/'daily-digest'.* different times/, false],
  [/run of the schedule 'sync'/, false],
  [/actor type 'chats' .* no process hosts it/, false],
] as const

test('an operator finds each kind of stuck work on the overview, and fixes it as advised', {
  tags: 'long',
}, async () => {
  const { page } = browser
  const code = { isFixed: false }
  await runOldRelease()
  const [app, other] = [await start(), await start()]
  await causeTrouble(app, other, code)
  const served = Child.command(['console', '--url', postgres.url, '--listen', '127.0.0.1:0', '--json'])
  onTestFinished(async () => {
    await page.goto('about:blank')
    served.signal('SIGTERM')
    await served.ending()
  })
  await page.goto(String((await served.event({ event: 'ready' }))['url']))
  const stuck = page.locator('[data-test=findings] [data-check=stuck-work]')
  const missing = async () => {
    const shown = (await stuck.allInnerTexts()).join('\n')
    return situations.map(([text]) => text).filter((text) => !text.test(shown))
  }
  await expect.poll(missing, { timeout: 480_000, interval: 5_000 }).toEqual([])
  await page.locator('[data-work="queues letters"]', { hasText: /1 waiting.*none/ }).waitFor()
  await page.locator('[data-work="workflows order"]', { hasText: '1 parked' }).waitFor()
  await page.locator('[data-work="actors chats"]', { hasText: '1 undelivered' }).waitFor()
  await page.locator('[data-work="schedules report"]', { hasText: 'next in' }).waitFor()
  const run = async (...words: string[]): Promise<string> => {
    const child = Child.command([...words, '--url', postgres.url])
    expect((await child.ending()).code, child.errors).toBe(0)
    return child.lines.join('\n')
  }
  const [doctor, logs] = [await run('doctor'), lines.join('\n') + served.errors]
  for (const [text] of situations) for (const output of [doctor, logs]) expect.soft(output).toMatch(text)
  await expect
    .poll(() => run('alerts', 'list'), { timeout: 180_000, interval: 10_000 })
    .toMatch(/firing.*AlthingWorkStuck|AlthingWorkStuck.*firing/)

  code.isFixed = true
  const commands = situations
    .filter(([, helps]) => helps)
    .map(([hasText]) => stuck.filter({ hasText }).locator('code').innerText())
  for (const command of await Promise.all(commands))
    await run(...command.replace(' --dry-run', '').split(' ').slice(1))
  await app.actors.open('chats', chats).host()
  await other.close()
  await app.cron.schedule({ name: 'sync', every: '1m', timeout: '30s', run: () => {} })
  await expect.poll(() => stuck.allInnerTexts(), { timeout: 180_000, interval: 5_000 }).toEqual([])
  expect(await app.queues.open('reports').result('report-7')).toBe('fixed')
  expect(await app.workflows.open('order').status('second')).toMatchObject({ state: 'completed' })
  expect([...browser.errors, ...browser.foreign]).toEqual([])
})
