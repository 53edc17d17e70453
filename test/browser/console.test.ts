import { type Althing, open } from 'althing'
import { Etcd3 } from 'etcd3'
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest'
import { TestBrowser } from './browser.test-support.ts'
import { UpCluster } from './local-cluster.test-support.ts'

/** Every member is well. What the machine is too slow for, or the like, may still need attention. */
const inStep = '.verdict:is([data-state=healthy], [data-state=attention])'

let cluster: UpCluster
let browser: TestBrowser
let althing: Althing
let leader = 0
/** Not the leader, so that the page outlives its death. */
let served = 0

beforeAll(async () => {
  cluster = await UpCluster.start(3, '--etcd')
  browser = await TestBrowser.start()
  althing = await open(cluster.url)
  leader = await cluster.leader()
  served = leader === 1 ? 2 : 1
  await browser.page.goto(cluster.consoleOf(served))
})

afterAll(async () => {
  await althing?.close()
  await browser?.close()
  await cluster?.stop()
})

test('the overview shows three ready members and the one leader', async () => {
  const { page } = browser
  await page.locator(inStep).waitFor()
  expect(await page.locator('[data-test=members] tbody tr').count()).toBe(3)
  expect(await page.locator('[data-role=leader]').getAttribute('data-member')).toBe(String(leader))
  expect(await page.locator('[data-test=members] .badge.ok').count()).toBe(3)
  await page.locator(`[data-member="${served}"]`, { hasText: 'this page' }).waitFor()
})

test('the overview shows the front doors, and a client that connects', async () => {
  const hosts = cluster.etcdOf(2) ?? ''
  const cells = browser.page.locator('[data-door="2 etcd"] td')
  await expect.poll(() => cells.allTextContents()).toEqual(['Node 2', 'etcd', '0', hosts, 'off'])
  const client = new Etcd3({ hosts })
  onTestFinished(() => client.close())
  await client.get('any')
  await cells.nth(2).getByText('1', { exact: true }).waitFor()
})

test('the header tells the same state as the overview, on every page, and leads to its explanation', async () => {
  const { page } = browser
  const state = page.locator('[data-test=state]')
  await expect
    .poll(async () => (await state.textContent()) === (await page.locator('.verdict h1').textContent()))
    .toBe(true)
  await page.getByRole('link', { name: /^Groups/ }).click()
  await state.getByRole('link').click()
  await page.getByRole('heading', { name: 'Health', exact: true }).waitFor()
})

test('a group is made, shows its leader and its copies, and goes only when its name is typed', async () => {
  const { page } = browser
  await page.getByRole('link', { name: /^Groups/ }).click()
  await page.locator('[data-group=default]', { hasText: `Node ${leader}` }).waitFor()
  await page.getByRole('button', { name: 'New group' }).click()
  const dialog = page.getByRole('dialog')
  const create = dialog.getByRole('button', { name: 'New group' })
  await dialog.getByLabel('Name').fill('Not allowed')
  expect(await browser.refusal()).toContain('something like orders-eu')
  await dialog.getByLabel('Name').fill('orders')
  await dialog.getByLabel('Protocol').selectOption('zab')
  await create.click()
  const row = page.locator('[data-group=orders]')
  await row.locator('.badge.accent', { hasText: /Node [123]/ }).waitFor()
  expect(await row.textContent()).toMatch(/zab.*[123], [123], [123]/)
  const orders = await open(`${cluster.url}/orders`)
  await orders.store.put('one', 1)
  await orders.close()
  await row.locator('td', { hasText: /^1$/ }).first().waitFor()
  await page.getByRole('button', { name: 'Remove orders' }).click()
  const remove = dialog.getByRole('button', { name: 'Remove' })
  expect(await browser.refusal()).toContain('type orders')
  await dialog.getByLabel('Type the group').fill('orders')
  await remove.click()
  await row.waitFor({ state: 'detached' })
})

test('a member is drained and taken back, and one that is invited gets the command to join with', async () => {
  const { page } = browser
  await page.getByRole('link', { name: /^Members/ }).click()
  const row = page.locator(`[data-test=membership] [data-member="${served}"]`)
  await row.getByRole('button', { name: /^Drain/ }).click()
  await row.locator('.badge', { hasText: 'Draining' }).waitFor()
  await page.locator('[data-test=state][data-state=degraded]', { hasText: /^Degraded: / }).waitFor()
  await page
    .getByRole('navigation')
    .getByRole('link', { name: /^Health/ })
    .click()
  await page.locator('[data-check=leadership]', { hasText: `althing drain ${served} --undo` }).waitFor()
  await page.getByRole('link', { name: /^Members/ }).click()
  await row.getByRole('button', { name: /^End the drain/ }).click()
  await row.locator('.badge', { hasText: 'Draining' }).waitFor({ state: 'detached' })
  await page.getByRole('button', { name: 'Add a member' }).click()
  const dialog = page.getByRole('dialog')
  await dialog.getByLabel('Where it will listen').fill('127.0.0.1:7999')
  await dialog.getByRole('button', { name: 'Invite' }).click()
  const command = await page.locator('[data-test=invitation] code').textContent()
  expect(command).toMatch(/^npx althing join althing-join-1\.\S+ --listen 127\.0\.0\.1:7999/)
  const invited = page.locator('[data-test=membership] [data-member="4"]')
  await invited.locator('.badge', { hasText: 'Invited' }).waitFor()
  await invited.getByRole('button', { name: /^Remove/ }).click()
  await dialog.getByRole('button', { name: 'Remove' }).click()
  await invited.waitFor({ state: 'detached' })
})

test('reads and writes are drawn, and what is in order is listed with its figures', async () => {
  const { page } = browser
  await page.getByRole('link', { name: /^Overview/ }).click()
  const keys = page.locator('.chart-key')
  await cluster.put('drawn', 'x')
  await keys.filter({ hasText: /^writes[1-90.]+\/s$/ }).waitFor()
  await keys.filter({ hasText: /^reads[0-9.]+\/s$/ }).waitFor()
  await page
    .getByRole('navigation')
    .getByRole('link', { name: /^Health/ })
    .click()
  await keys
    .filter({ hasText: /^slowest node.+ m?s$/ })
    .first()
    .waitFor()
  await keys.filter({ hasText: /^in the last hour[0-9]/ }).waitFor()
  await page.locator('[data-test=well] [data-check=quorum]', { hasText: '1 more node may fail' }).waitFor()
})

test('charts begin with the minutes before the page was opened', async () => {
  const { page } = browser
  await page.getByRole('link', { name: /^Overview/ }).click()
  const openedMs = Date.now()
  await page.reload()
  const since = async () =>
    Number(await page.locator('figure[data-since]').first().getAttribute('data-since'))
  await expect.poll(since).toBeLessThan(openedMs)
})

test('a key that is written appears by itself, and its value as JSON, text and bytes', async () => {
  const { page } = browser
  await page.getByRole('link', { name: /^Keys/ }).click()
  await cluster.put('config/limits', '{"rate":1}')
  await cluster.put('config/limits', '{"rate":2}')
  await page.locator('[data-test=keys] button', { hasText: 'config/limits' }).click()
  const value = page.locator('[data-test=key] pre')
  await page.locator('pre', { hasText: '"rate": 2' }).waitFor()
  await page.getByRole('button', { name: 'Text', exact: true }).click()
  expect(await value.textContent()).toBe('{"rate":2}')
  await page.getByRole('button', { name: 'Hex', exact: true }).click()
  expect(await value.textContent()).toContain('7b 22 72 61')
  await page.getByRole('button', { name: 'Show earlier versions' }).click()
  await page.locator('.history', { hasText: '{"rate":1}' }).waitFor()
})

test('keys are paged, found by prefix, changed and deleted', async () => {
  const { page } = browser
  const names = Array.from({ length: 130 }, (_, i) => `page/${String(i).padStart(3, '0')}`)
  await Promise.all(names.map((name) => cluster.put(name, 'x')))
  await page.getByLabel('only at the beginning').check()
  await page.getByRole('searchbox').fill('page/')
  await page.getByText('1–100 of 130').waitFor()
  await page.getByRole('button', { name: 'Next' }).click()
  await page.getByText('101–130 of 130').waitFor()
  await page.locator('[data-test=keys] button', { hasText: 'page/129' }).click()
  await page.getByRole('button', { name: 'Change' }).click()
  await page.getByRole('textbox', { name: 'Value' }).fill('changed here')
  await page.getByRole('button', { name: 'Write' }).click()
  await page.locator('pre', { hasText: 'changed here' }).waitFor()
  await page.locator('[data-test=key]').getByRole('button', { name: 'Delete' }).click()
  await page.getByRole('dialog').getByRole('button', { name: 'Delete' }).click()
  await page.getByText('101–129 of 129').waitFor()
  await page.getByLabel('only at the beginning').uncheck()
})

test('a key that changes while its dialog is open is neither overwritten nor deleted', async () => {
  const { page } = browser
  const [detail, dialog] = [page.locator('[data-test=key]'), page.getByRole('dialog')]
  await cluster.put('contested', 'first')
  await page.getByRole('link', { name: /^Keys/ }).click()
  await page.getByRole('searchbox').fill('contested')
  await page.locator('[data-test=keys] button', { hasText: 'contested' }).click()
  for (const [button, confirm] of [
    ['Change', 'Write'],
    ['Delete', 'Delete'],
  ] as const) {
    await detail.getByRole('button', { name: button }).click()
    await cluster.put('contested', `before ${confirm}`)
    await detail.locator('pre', { hasText: `before ${confirm}` }).waitFor()
    const answered = page.waitForResponse(/ifRevision/)
    await dialog.getByRole('button', { name: confirm }).click()
    expect((await answered).status()).toBe(409)
    await page.getByText('It has changed in the meantime').waitFor()
    await page.keyboard.press('Escape')
  }
  // The browser logs each refused request.
  await expect.poll(() => browser.errors.length).toBe(2)
  expect(browser.errors.splice(0)).toEqual(Array(2).fill(expect.stringContaining('409')))
})

test('a key is found by any part of it, and is text, whatever stands in it', async () => {
  const { page } = browser
  const key = 'notes/<img src=x onerror="document.title=1">/needle-7'
  await cluster.put(key, '<b>bold</b>')
  await page.getByRole('searchbox').fill('needle')
  await page.getByText(/^1 found in the first [\d,]+ of [\d,]+ keys$/).waitFor()
  await page.locator('[data-test=keys] button', { hasText: key }).click()
  await page.locator('[data-test=key] .key-name', { hasText: key }).waitFor()
  await page.locator('[data-test=key] pre', { hasText: '<b>bold</b>' }).waitFor()
  expect(await page.locator('main img, main pre b').count()).toBe(0)
  await page.getByRole('searchbox').fill('no such thing')
  await page.getByText('No key contains “no such thing”.').waitFor()
})

test('a search that has looked at many keys says so, and goes on when asked', async () => {
  const { page } = browser
  const found = { key: 'far/away', createRevision: 2, modRevision: 2, version: 1, lease: 0 }
  const many = 'contains=far-away'
  const asked: string[] = []
  await page.route(
    (url) => url.search.includes(many),
    async (route) => {
      const isFirst = !route.request().url().includes('cursor=')
      asked.push(route.request().url())
      if (isFirst) {
        // A change of the store has the chosen key read again, and leaves a search that is under way alone.
        const readAgain = page.waitForRequest((request) => /limit=1(&|$)/.test(request.url()))
        await cluster.put('drawn', 'again')
        await readAgain
      }
      const json = isFirst
        ? { items: [], count: 150_000, examined: 100_000, more: true, cursor: 'YQ', revision: 9 }
        : { items: [found], count: 50_000, examined: 50_000, more: false, revision: 9 }
      await route.fulfill({ json })
    },
  )
  await page.getByRole('searchbox').fill('far-away')
  await page.getByText('0 found in the first 100,000 of 150,000 keys').waitFor()
  await page.getByText('There are more keys to search.').waitFor()
  await page.getByRole('button', { name: 'Continue searching' }).click()
  await page.getByText('1 found in the first 150,000 of 150,000 keys').waitFor()
  await page.locator('[data-test=keys] button', { hasText: 'far/away' }).waitFor()
  expect(asked).toHaveLength(2)
  await page.unrouteAll()
  await page.getByRole('searchbox').fill('')
})

test('on a phone the menu says where you are, and a wide table scrolls in itself, not the page', async () => {
  const { page } = browser
  const before = page.viewportSize() ?? { width: 1280, height: 900 }
  onTestFinished(() => page.setViewportSize(before))
  await page.setViewportSize({ width: 390, height: 844 })
  const menu = page.getByRole('navigation').getByRole('button')
  await menu.click()
  const names = await page.getByRole('navigation').getByRole('link').allTextContents()
  const views = names.map((name) => name.replace(/\d[\d,]*$/, '')).filter((name) => name !== 'API reference')
  expect(views.slice(0, 4)).toEqual(['Workflows', 'Queues', 'Actors', 'Schedules'])
  expect(views).toEqual(expect.arrayContaining(['Overview', 'Locks', 'Traces', 'Logs']))
  await menu.click()
  for (const view of views) {
    await menu.click()
    await page.getByRole('navigation').getByRole('link', { name: view }).click()
    await page.getByRole('heading', { level: 1 }).waitFor()
    expect(await menu.textContent()).toBe(view)
    expect(await menu.getAttribute('aria-expanded')).toBe('false')
    const width = await page.evaluate('document.documentElement.scrollWidth')
    expect([view, width]).toEqual([view, 390])
  }
  await menu.click()
  await page.getByRole('link', { name: /^Overview/ }).click()
  const scrolled = page.locator('.table-scroll', { has: page.locator('[data-test=members]') })
  expect(await scrolled.evaluate((table) => table.scrollWidth > table.clientWidth)).toBe(true)
})

test('the reference of the API is one click away', async () => {
  const { page } = browser
  await page.getByRole('link', { name: 'API reference' }).click()
  await page.getByRole('heading', { name: /^Althing/ }).waitFor()
  await page.getByRole('link', { name: 'console' }).click()
  await page.locator(inStep).waitFor()
})

test('a lock shows its holder and who waits, and is taken by force only when its name is typed', async () => {
  const { page } = browser
  const held = await althing.locks.acquire('nightly', { owner: 'report-1', note: 'the long report' })
  const waiting = althing.locks.acquire('nightly', { owner: 'report-2', waitTimeout: '1m' })
  // Awaited at the end; a step that fails before must not leave a rejection behind.
  waiting.catch(() => undefined)
  await page.getByRole('link', { name: /^Locks/ }).click()
  const queue = page.locator('[data-lock=nightly]')
  await queue.locator('[data-place="0"]', { hasText: 'report-1 holds it' }).waitFor()
  await queue.locator('[data-place="0"]', { hasText: 'the long report' }).waitFor()
  await queue.locator('[data-place="1"]', { hasText: 'report-2 waits' }).waitFor()
  await page.getByRole('button', { name: 'Force release' }).click()
  const dialog = page.getByRole('dialog')
  const force = dialog.getByRole('button', { name: 'Force release' })
  await dialog.getByLabel('Your name').fill('operator')
  await dialog.getByLabel('Reason').fill('drill')
  expect(await browser.refusal()).toContain('type nightly')
  await dialog.getByLabel('Type the lock').fill('nightly')
  await force.click()
  await queue.locator('[data-place="0"]', { hasText: 'report-2 holds it' }).waitFor()
  expect(held.isHeld).toBe(false)
  await (await waiting).release()
})

test('a cache shows where its answers come from; an entry is looked up and deleted, and then loaded again', {
  tags: 'long',
}, async () => {
  const { page } = browser
  await page.getByRole('link', { name: 'Caches' }).click()
  await page.getByText('No application has opened a cache').waitFor()
  const name = 'users/<b>bold</b>'
  const loaded: string[] = []
  const users = althing.caches.open<{ readonly name: string }>(name, {
    load: (key) => {
      loaded.push(key)
      return { name: `<i>${key}</i>` }
    },
  })
  for (let i = 0; i < 3; i++) await users.get('ada')
  await users.set('bob', { name: 'bob' }, { tags: ['friends'] })
  await page.getByRole('link', { name }).click()
  await page.locator('[data-test=answers]', { hasText: /Local hits2 \(66[.\d]*%/ }).waitFor()

  const dialog = page.getByRole('dialog')
  await page.getByLabel('Key of an entry').fill('ada')
  await page.locator('[data-test=entry]', { hasText: '<i>ada</i>' }).waitFor()
  await page.getByRole('button', { name: 'Delete', exact: true }).click()
  await dialog.getByRole('button', { name: 'Delete', exact: true }).click()
  await page.getByText('Deleted entries: 1.').waitFor()
  await expect.poll(async () => (await users.get('ada'), loaded)).toEqual(['ada', 'ada'])

  await page.getByRole('button', { name: 'Delete by tag' }).click()
  const deleteTagged = dialog.getByRole('button', { name: 'Delete by tag' })
  expect(await browser.refusal()).toContain('Tag: fill this in')
  await dialog.getByLabel('Tag').fill('friends')
  await deleteTagged.click()
  await page.getByText('Deleted entries: 1.').last().waitFor()
  await expect.poll(async () => (await users.get('bob'))?.name).toBe('<i>bob</i>')
  await page.getByRole('button', { name: 'Clear' }).click()
  await dialog.getByRole('button', { name: 'Clear' }).click()
  await page.getByText('Deleted entries: 2.').waitFor()
  expect(await page.locator('main b, main i').count()).toBe(0)
  await users.close()
  await page.getByRole('link', { name: /^Overview/ }).click()
  // The page looks up the deleted entry again, and the browser logs that answer.
  browser.errors.push(...browser.errors.splice(0).filter((error) => !error.includes('status of 404')))
})

test('a policy shows what it refuses and why, and an operator stops its calls and lets them go on', {
  tags: 'long',
}, async () => {
  const { page } = browser
  await page.getByRole('link', { name: 'Resilience' }).click()
  await page.getByText('No application has a policy').waitFor()
  const orders = althing.resilience.policy('orders', {
    breaker: { failures: 2, openFor: '1m' },
    limit: { calls: 100, shared: true },
  })
  for (let i = 0; i < 4; i++)
    await orders.run(() => Promise.reject(new Error('<b>refused</b>'))).catch(() => {})
  const panel = page.locator('[data-policy=orders]')
  await panel.getByText(/^The circuit breaker refuses calls on 1 instances/).waitFor()
  await panel.getByText('Last error: <b>refused</b>').waitFor()

  const dialog = page.getByRole('dialog')
  await panel.getByRole('button', { name: 'Allow all calls' }).click()
  await dialog.getByLabel('Your name').fill('ada')
  await dialog.getByRole('button', { name: 'Allow all calls' }).click()
  await panel.getByText(/^ada has forced the circuit breakers closed/).waitFor()
  await expect.poll(() => orders.run(() => 'done').catch(() => 'refused')).toBe('done')
  await panel.getByRole('button', { name: 'Let circuit breakers decide' }).click()
  await dialog.getByRole('button', { name: 'Let circuit breakers decide' }).click()
  await expect.poll(() => orders.run(() => 'done').catch(() => 'refused')).toBe('refused')
  await page.getByRole('button', { name: 'Change level' }).click()
  await dialog.getByLabel('Level').fill('3')
  await dialog.getByRole('button', { name: 'Change level' }).click()
  await page.locator('[data-test=level]', { hasText: '3' }).waitFor()
})

test('a queue shows what becomes of its jobs; dead ones are looked into, replayed with other data and deleted', async () => {
  const { page } = browser
  await page.getByRole('link', { name: 'Queues' }).click()
  await page.getByText('No application has added a job').waitFor()
  const name = 'mails/<b>bold</b>'
  const queue = althing.queues.open<{ readonly to: string }>(name, { attempts: 1 })
  const sent: string[] = []
  queue.process(({ data: { to } }) => {
    if (!to.includes('@')) throw new Error(`no such address: <i>${to}</i>`)
    sent.push(to)
  })
  await queue.addMany(['ada', 'bob', 'eve'].map((to) => ({ id: `to/${to}`, data: { to } })))
  await queue.add({ to: 'later@example.com' }, { delay: '1h' })
  const row = page.locator('tr', { has: page.getByRole('link', { name }) })
  await row.locator('[data-count=dead]', { hasText: /^3$/ }).waitFor()
  await row.locator('[data-count=delayed]', { hasText: /^1$/ }).waitFor()
  await row.getByRole('link', { name }).click()

  const dialog = page.getByRole('dialog')
  await page.getByRole('button', { name: /^Dead/ }).click()
  await page.getByRole('link', { name: 'to/ada' }).click()
  await page.locator('[data-test=job]', { hasText: 'no such address: <i>ada</i>' }).waitFor()
  await page.getByRole('button', { name: 'Edit and replay' }).click()
  await dialog.getByLabel('Data').fill('{ "to": ')
  const confirm = dialog.getByRole('button', { name: 'Edit and replay' })
  expect(await browser.refusal()).toContain('line 1, column 8')
  await dialog.getByLabel('Data').fill('{ "to": "ada@example.com" }')
  await confirm.click()
  await page.locator('.badge.ok', { hasText: 'Completed' }).waitFor()
  expect(sent).toEqual(['ada@example.com'])

  await page.getByRole('link', { name }).click()
  await page.getByRole('button', { name: /^Dead/ }).click()
  await page.getByRole('searchbox').fill('bob')
  await page.getByRole('link', { name: 'to/eve' }).waitFor({ state: 'detached' })
  await page.getByRole('button', { name: 'Delete all' }).click()
  await dialog.getByRole('heading', { name: 'Delete all these jobs (1)?' }).waitFor()
  await dialog.getByRole('button', { name: 'Delete all' }).click()
  await page.getByText('There is no such job').waitFor()
  await page.getByRole('searchbox').fill('')
  await page.getByRole('link', { name: 'to/eve' }).waitFor()

  await page.getByRole('button', { name: 'Pause' }).click()
  await dialog.getByRole('button', { name: 'Pause' }).click()
  await page.locator('.badge.warn', { hasText: 'Paused' }).waitFor()
  await page.getByRole('button', { name: /^Delayed/ }).click()
  await page.locator('tr[data-state=delayed] a').click()
  await page.getByRole('button', { name: 'Cancel job' }).click()
  await dialog.getByRole('button', { name: 'Cancel job' }).click()
  await page.locator('.badge', { hasText: 'Cancelled' }).waitFor()
  expect(await page.locator('main b, main i').count()).toBe(0)
})

test('a schedule shows when it is due, what runs where and how it ended; it is run, paused and resumed when confirmed', {
  tags: 'long',
}, async () => {
  const { page } = browser
  await page.getByRole('link', { name: /^Schedules/ }).click()
  await page.getByText('No application has registered a schedule').waitFor()
  const ends: ((failure: string) => void)[] = []
  const run = (): Promise<never> =>
    new Promise((_resolve, reject) => ends.push((failure) => reject(new Error(failure))))
  await althing.cron.schedule({ name: 'jobs/report', schedule: '0 3 1 1 *', run })
  const panel = page.locator('[data-schedule="jobs/report"]')
  await panel.getByText(/^next .+ 03:00:00|^next .+, in \d/).waitFor()
  await panel.getByText('Nothing has been run yet').waitFor()
  const dialog = page.getByRole('dialog')

  await page.getByRole('button', { name: 'Run jobs/report now' }).click()
  await dialog.getByRole('button', { name: 'Cancel' }).click()
  await page.getByRole('button', { name: 'Run jobs/report now' }).click()
  await dialog.getByRole('button', { name: 'Run now' }).click()
  await panel.locator('.badge.accent', { hasText: /^manual-.+ runs on / }).waitFor()
  await expect.poll(() => ends.length).toBe(1)
  ends[0]?.('the disk is full')
  const failed = panel.locator('tr[data-outcome=failed]')
  await failed.getByText('the disk is full').waitFor()
  await failed.getByText('by hand').waitFor()
  await panel.getByText('nothing runs now').waitFor()

  await page.getByRole('button', { name: 'Pause jobs/report' }).click()
  await dialog.getByLabel('Your name').fill('ann')
  await dialog.getByLabel('Reason').fill('audit')
  await dialog.getByRole('button', { name: 'Pause' }).click()
  await panel.getByText('by ann, for').waitFor()
  await panel.getByText('audit').waitFor()
  await page.getByRole('button', { name: 'Resume jobs/report' }).click()
  await dialog.getByRole('button', { name: 'Resume' }).click()
  await panel.getByText(/^next /).waitFor()
  // The run that was called off has not been run.
  expect(ends.length).toBe(1)
})

test('readers, locks held together and permits show as they are, and the limit is set and taken back', {
  tags: 'long',
}, async () => {
  const { page } = browser
  const readers = [
    await althing.locks.acquire('page', { mode: 'read', owner: 'reader-1' }),
    await althing.locks.acquire('page', { mode: 'read', owner: 'reader-2' }),
  ]
  const both = await althing.locks.acquireAll(['orders', 'stock'], { note: 'closes the month' })
  const permit = await althing.semaphores.acquire('imports', { permits: 2, limit: 3, owner: 'import-1' })
  const waiting = althing.semaphores.acquire('imports', { permits: 2, limit: 3, owner: 'import-2' })
  waiting.catch(() => undefined)
  await page.getByRole('link', { name: /^Locks/ }).click()
  const queue = page.locator('[data-lock=page]')
  await queue.locator('[data-place="0"]', { hasText: /reader-1 holds it\s*reads/ }).waitFor()
  const second = queue.locator(`[data-token="${readers[1]?.token}"]`)
  await second.waitFor()
  await page.locator('[data-lock=orders] li', { hasText: 'together with stock' }).waitFor()
  await second.getByRole('button', { name: 'Force release' }).click()
  const dialog = page.getByRole('dialog')
  await dialog.getByLabel('Your name').fill('operator')
  await dialog.getByLabel('Reason').fill('drill')
  await dialog.getByLabel('Type the lock').fill('page')
  await dialog.getByRole('button', { name: 'Force release' }).click()
  await second.waitFor({ state: 'detached' })
  expect(await queue.locator('[data-place="0"]').count()).toBe(1)

  const permits = page.locator('.panel', { has: page.locator('[data-semaphore=imports]') })
  await permits.getByText('2 of 3 permits in use').waitFor()
  await permits.locator('[data-place="1"]', { hasText: 'import-2 waits' }).waitFor()
  await permits.getByRole('button', { name: 'Set limit' }).click()
  const set = dialog.getByRole('button', { name: 'Set limit' })
  await dialog.getByLabel('Permits in all').fill('none')
  await dialog.getByLabel('Reason').fill('more machines')
  expect(await browser.refusal()).toContain('whole number from 1 to 1,000,000')
  await dialog.getByLabel('Permits in all').fill('4')
  await set.click()
  await permits.getByText('4 of 4 permits in use · limit set by operator').waitFor()
  await permits.getByRole('button', { name: 'Set limit' }).click()
  await dialog.getByLabel('Permits in all').fill('')
  await dialog.getByLabel('Reason').fill('as before')
  await set.click()
  await permits.getByText('4 of 3 permits in use').waitFor()
  for (const each of [readers[0], both, permit, await waiting]) await each?.release()
  await page.locator('.empty', { hasText: 'Nobody holds a permit' }).waitFor()
})

test('the page speaks Chinese when asked, and still does after a reload', async () => {
  const { page } = browser
  await page.getByRole('link', { name: /^Overview/ }).click()
  await page.getByRole('button', { name: '切换到中文' }).click()
  await page.getByRole('heading', { name: /^(健康|需要关注)：/ }).waitFor()
  await page.reload()
  await page.getByRole('heading', { name: /^(健康|需要关注)：/ }).waitFor()
  expect(await page.locator('html').getAttribute('lang')).toBe('zh-CN')
  await page.getByRole('button', { name: 'Switch to English' }).click()
  await page.getByRole('heading', { name: /^(Healthy|Needs attention): / }).waitFor()
})

test('dark colours are kept too', async () => {
  const { page } = browser
  await page.getByRole('button', { name: 'Switch to dark colours' }).click()
  await page.reload()
  await page.getByRole('button', { name: 'Switch to light colours' }).waitFor()
  expect(await page.locator('html').getAttribute('data-theme')).toBe('dark')
})

test('a leader that is killed in the fault panel goes, another leads, and it comes back', async () => {
  const { page } = browser
  await page.getByRole('link', { name: /^Faults/ }).click()
  const process = page.locator(`[data-process="node-${leader}"]`)
  const log = page.locator('[data-test=log]')
  await process.locator('.badge', { hasText: 'Leader' }).waitFor()
  await process.getByRole('button', { name: /^Kill/ }).click()
  await page.locator(`[data-process="node-${leader}"][data-state=stopped]`).waitFor()
  await log.locator('li', { hasText: `Killed node-${leader}` }).waitFor()
  await log.locator('li', { hasText: /Node \d leads, in term/ }).waitFor()

  await page.getByRole('link', { name: /^Overview/ }).click()
  await page.locator(`[data-member="${leader}"]`, { hasText: 'No answer' }).waitFor()
  await page.locator('.verdict[data-level=warn]', { hasText: 'They stop if one more node fails' }).waitFor()
  await page
    .getByRole('navigation')
    .getByRole('link', { name: /^Health/ })
    .click()
  const silent = page.locator('[data-severity=problem][data-check=cluster]')
  await silent.filter({ hasText: `althing member replace ${leader}` }).waitFor()
  await page.getByRole('link', { name: /^Overview/ }).click()
  const successor = await page.locator('[data-role=leader]').getAttribute('data-member')
  expect(successor).not.toBe(String(leader))

  await page.getByRole('link', { name: /^Faults/ }).click()
  await process.getByRole('button', { name: /^Start/ }).click()
  await page.locator(`[data-process="node-${leader}"][data-state=running]`).waitFor()
  await page.getByRole('link', { name: /^Overview/ }).click()
  await page.locator(inStep).waitFor()
})

test('a node that is cut off is not ready, and is well again once healed', async () => {
  const { page } = browser
  const victim = [1, 2, 3].find((id) => id !== served) as number
  await page.getByRole('link', { name: /^Faults/ }).click()
  const process = page.locator(`[data-process="node-${victim}"]`)
  await process.getByRole('button', { name: /^Cut off/ }).click()
  await process.locator('.badge', { hasText: 'Cut off' }).waitFor()
  await page.getByRole('link', { name: /^Overview/ }).click()
  await page.locator('.problems', { hasText: `Node ${victim}` }).waitFor()
  await page.getByRole('link', { name: /^Faults/ }).click()
  await process.getByRole('button', { name: /^Heal/ }).click()
  await page.getByRole('link', { name: /^Overview/ }).click()
  await page.locator(inStep).waitFor()
  // The overview reads the work through the leader, and an election may outlast that read.
  browser.errors.push(...browser.errors.splice(0).filter((error) => !/status of 50[34]/.test(error)))
})

test('without a quorum the last known services stay, marked stale with their age, in both languages', {
  tags: 'long',
}, async () => {
  const { page } = browser
  await using registration = await althing.discovery.register({
    service: 'orders',
    id: 'orders-1',
    address: '10.0.0.1:80',
    ttl: '60s',
  })
  const open = (name: RegExp): Promise<void> => page.getByRole('link', { name }).click()
  const others = [1, 2, 3].filter((id) => id !== served)
  const toEachOther = async (action: 'Pause' | 'Resume', state: string): Promise<void> => {
    await open(/^Faults/)
    for (const id of others) {
      const process = page.locator(`[data-process="node-${id}"]`)
      await process.getByRole('button', { name: new RegExp(`^${action}`) }).click()
      // The second one takes the majority away.
      if (action === 'Pause' && id === others[1])
        await page.getByRole('dialog').getByRole('button', { name: action }).click()
      await page.locator(`[data-process="node-${id}"][data-state=${state}]`).waitFor()
    }
  }
  const notice = page.locator('[data-test=services-stale]')
  await open(/^Elections & services/)
  await page.locator('.panel', { hasText: registration.id }).getByText('10.0.0.1:80').waitFor()
  expect(await notice.count()).toBe(0)
  await toEachOther('Pause', 'paused')
  await open(/^Elections & services/)
  await notice.getByText(/^The last known services: as of \d+ secs? ago\.$/).waitFor()
  const panel = page.locator('.panel', { has: page.locator('.badge.warn', { hasText: 'Stale' }) })
  await panel.getByText('10.0.0.1:80').waitFor()
  await page.getByRole('button', { name: '切换到中文' }).click()
  await notice.getByText(/^最后已知的服务：\d+秒前的状态。$/).waitFor()
  await page.locator('.badge.warn', { hasText: '已过时' }).waitFor()
  await page.getByRole('button', { name: 'Switch to English' }).click()
  await toEachOther('Resume', 'running')
  await open(/^Elections & services/)
  await notice.waitFor({ state: 'detached' })
  await page.locator('.panel', { hasText: registration.id }).getByText('10.0.0.1:80').waitFor()
})

test('nothing went wrong in the page until now, and it asked no other host', () => {
  expect(browser.errors).toEqual([])
  expect(browser.foreign).toEqual([])
})

test('when the node behind the page falls silent, a banner says how old the picture is', async () => {
  const { page } = browser
  const order = (action: string) =>
    fetch(`${cluster.consoleOf(leader)}api/v1/local/processes/node-${served}/${action}`, { method: 'POST' })
  expect((await order('pause')).ok).toBe(true)
  const banner = page.getByRole('alert').filter({ hasText: 'no longer responds' })
  await banner.getByText(/^What you see is \d+ secs old/).waitFor()
  await page.locator('[data-test=state][data-state=stale]').waitFor()
  // Without a scheme, so that a page on HTTPS stays on it.
  expect(await banner.getByRole('link').first().getAttribute('href')).toMatch(/^\/\/127\.0\.0\.1:\d+\//)
  expect((await order('resume')).ok).toBe(true)
  await banner.waitFor({ state: 'detached' })
})

test('when the node behind the page dies, the page says so and where to go on', async () => {
  const { page } = browser
  await page.getByRole('link', { name: /^Faults/ }).click()
  await page.locator(`[data-process="node-${served}"]`).getByRole('button', { name: /^Kill/ }).click()
  const dialog = page.getByRole('dialog')
  await dialog.getByText('serves this page').waitFor()
  await dialog.getByRole('button', { name: 'Kill' }).click()
  const alert = page.getByRole('alert')
  await alert.getByText('cannot be reached').waitFor()
  await page
    .locator('[data-test=state][data-state=lost]', { hasText: 'Disconnected: this data is old' })
    .waitFor()
  await alert.getByRole('link').first().click()
  await page.locator(`[data-process="node-${served}"][data-state=stopped]`).waitFor()
})
