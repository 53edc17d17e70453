import { open } from 'althing'
import { expect, onTestFinished, test } from 'vitest'
import { Child } from '../processes/support/child.ts'
import { TestBrowser } from './browser.test-support.ts'
import { UpCluster } from './local-cluster.test-support.ts'

test('an operator finds an actor with its host and parts, and learns when no process hosts it', async () => {
  const [cluster, browser] = [await UpCluster.start(1), await TestBrowser.start()]
  onTestFinished(() => browser.close().then(() => cluster.stop()))
  await using althing = await open(cluster.url, { timeout: '1m' })
  const { page } = browser
  const carts = althing.actors.open('shop carts', {
    state: { items: [] as string[], coupon: '' },
    methods: { add: (self, item: string) => self.set('items', [...self.state.items, item]) },
  })
  const host = await carts.host()
  await carts.call('eu/李', 'add', '<b>tea</b>', { timeoutMs: 60_000 })
  await page.goto(`${cluster.consoleOf(1)}#/actors`)
  await page.locator('[data-test=actor-kinds]', { hasText: 'Served' }).getByRole('link').click()
  await page.locator('[data-test=actor-hosts]', { hasText: host.address }).waitFor()
  await page.getByLabel('Actor ID').fill('eu/李')
  const actor = page.locator('[data-test=actor]', { hasText: '["<b>tea</b>"]' })
  await actor.getByText(host.address).waitFor()
  await page.setViewportSize({ width: 375, height: 800 })
  expect(await page.evaluate('document.documentElement.scrollWidth')).toBeLessThanOrEqual(375)

  await host.close()
  await page.getByText('Start an application that calls host()').waitFor()
  await actor.getByText('No host').waitFor()
  const show = Child.command(['actors', 'show', 'shop carts', 'eu/李', '--url', cluster.url])
  expect((await show.ending()).code, show.errors).toBe(0)
  expect(show.lines.join('\n')).toMatch(
    /none, so calls wait.*items +\["<b>tea<\/b>"\]\ncoupon +\(not stored\)/s,
  )
  expect(browser.errors).toEqual([])
})
