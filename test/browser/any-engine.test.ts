// The console outside the nodes. CI runs two cells of the matrix, and the long level runs all.
import { type Althing, open } from 'althing'
import { reject } from 'althing/transactions'
import type { Page } from 'playwright-core'
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest'
import { mountedApps } from '../console/mounted-apps.ts'
import { PostgresServer } from '../engines/servers/postgres-server.ts'
import { RedisServer } from '../engines/servers/redis-server.ts'
import { Child } from '../processes/support/child.ts'
import { removeScratchFolders, scratchFolder } from '../processes/support/scratch-folder.ts'
import { TestBrowser } from './browser.test-support.ts'
import { guarantees } from '../../src/core/block/guarantees.ts'

const token = 'a-token-for-the-tests'
const inCi = ['PostgreSQL, alone', 'Redis, Express']
let browser: TestBrowser
let postgres: PostgresServer
let redis: RedisServer
let stores = 0

beforeAll(async () => {
  ;[browser, postgres, redis] = await Promise.all([
    TestBrowser.start(),
    PostgresServer.start(),
    RedisServer.start({}),
  ])
})
afterAll(async () => {
  await Promise.all([browser.close(), postgres.stop(), redis.stop()])
  removeScratchFolders()
})

const engines = {
  PostgreSQL: () => `${postgres.url}?schema=store_${++stores}`,
  Redis: () => `${redis.url}?prefix=store${++stores}`,
  'file:': () => `file:${scratchFolder('console')}`,
}

/** Redis has its default settings, which lack guarantees. */
async function openStore(url: string): Promise<Althing> {
  const althing = await open(url, { timeout: '1m', accept: url.startsWith('redis:') ? guarantees : [] })
  onTestFinished(() => althing.close())
  return althing
}

async function visitAlone(page: Page, url: string): Promise<void> {
  const command = Child.command(['console', '--url', url, '--listen', '127.0.0.1:0', '--json'], {
    env: { ALTHING_CONSOLE_TOKEN: token },
  })
  onTestFinished(async () => {
    await page.goto('about:blank')
    command.signal('SIGTERM')
    expect((await command.ending()).code).toBe(0)
  })
  await page.goto(String((await command.event({ event: 'ready' }))['url']))
  await page.getByLabel('Token').fill(token)
  await page.getByRole('button', { name: 'Sign in' }).click()
  await page.getByRole('button', { name: 'Sign out' }).waitFor()
  browser.errors.length = 0
}

async function visitMounted(
  page: Page,
  althing: Althing,
  name: keyof typeof mountedApps,
  role = 'admin',
): Promise<void> {
  const app = await mountedApps[name]({ althing })
  onTestFinished(() => page.goto('about:blank').then(() => app[Symbol.asyncDispose]()))
  await page.context().addCookies([{ name: 'role', value: role, domain: '127.0.0.1', path: '/' }])
  browser.errors.length = 0
  await page.goto(app.url.slice(0, -1))
}

/** Leaves a dead job and a parked workflow, which succeed once `isFixed`. */
async function breakWork(althing: Althing) {
  const work = { isFixed: false, done: [] as string[] }
  const mails = althing.queues.open('mails', { attempts: 1 })
  mails.process(() => (work.isFixed ? work.done.push('mail') : Promise.reject(new Error('mailbox is full'))))
  await mails.add('hello', { id: 'to/ada' })
  const order = althing.workflows.open('order', async (saga, _item: string) => {
    await saga.step('charge', () => 1, {
      compensate: () =>
        work.isFixed ? work.done.push('refund') : Promise.reject(reject('account is frozen')),
    })
    await saga.step('ship', () => Promise.reject(reject('out of stock')))
  })
  await order.start('lamp', { id: 'order-7' })
  return work
}

async function askToReplay(page: Page) {
  await page.getByRole('link', { name: 'Dead jobs', exact: true }).click()
  await page.locator('[data-test=queues]').getByRole('link', { name: 'mails' }).click()
  await page.getByRole('button', { name: /^Dead/ }).click()
  await page.getByRole('link', { name: 'to/ada' }).click()
  await page.locator('[data-test=job]', { hasText: 'mailbox is full' }).waitFor()
  await page.getByRole('button', { name: 'Replay', exact: true }).click()
  return page.getByRole('dialog').getByRole('button', { name: 'Replay' })
}

for (const [engine, newUrl] of Object.entries(engines)) {
  for (const host of ['alone', ...(Object.keys(mountedApps) as (keyof typeof mountedApps)[])] as const) {
    const cell = `${engine}, ${host}`
    test(`${cell}: an operator replays a dead job and repairs a parked workflow`, {
      tags: inCi.includes(cell) ? [] : 'long',
    }, async () => {
      const { page } = browser
      const url = newUrl()
      const althing = await openStore(url)
      const work = await breakWork(althing)
      await (host === 'alone' ? visitAlone(page, url) : visitMounted(page, althing, host))
      for (const hasText of [/Dead jobs1/, /Parked workflows1/])
        await page.locator('.tile', { hasText }).waitFor()
      await page.locator('[data-work="queues mails"]', { hasText: '1 dead' }).waitFor()
      await page.locator('[data-work="workflows order"]', { hasText: /started.*1 parked/ }).waitFor()
      work.isFixed = true
      await (await askToReplay(page)).click()
      await page.locator('nav a[href="#/workflows"]').click()
      await page.getByRole('link', { name: 'order-7' }).click()
      await page.getByRole('button', { name: 'Retry now' }).click()
      await page.getByRole('dialog').getByRole('button', { name: 'Retry now' }).click()
      await expect.poll(() => work.done.toSorted()).toEqual(['mail', 'refund'])
      expect([...browser.errors, ...browser.foreign]).toEqual([])
    })
  }

  test(`${engine}: every page in the menu loads`, { tags: 'long' }, async () => {
    const { page } = browser
    await visitAlone(page, newUrl())
    const links = page.locator('nav li a')
    // The menu is complete once the page knows what the engine offers.
    await page.waitForResponse(/\/snapshot$/)
    expect(await links.filter({ hasText: /Members|Groups|Shards/ }).count()).toBe(0)
    await expect.poll(() => links.filter({ hasText: 'Files' }).count()).toBe(engine === 'Redis' ? 0 : 1)
    for (const link of await links.all()) {
      await link.click()
      await page.waitForResponse(/\/snapshot$/)
    }
    expect(browser.errors).toEqual([])
  })
}

test('a viewer cannot confirm a change, and is told when the session ends', { tags: 'long' }, async () => {
  const { page } = browser
  const althing = await openStore('memory:')
  await breakWork(althing)
  await visitMounted(page, althing, 'Hono', 'viewer')
  await page.getByText('Read-only').waitFor()
  expect(await (await askToReplay(page)).isDisabled()).toBe(true)
  await page.context().clearCookies()
  await page.getByText('Sign in to the application again').waitFor()
})
