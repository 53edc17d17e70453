import { open } from 'althing'
import { expect, onTestFinished, test } from 'vitest'
import { Child } from '../processes/support/child.ts'
import { TestBrowser } from './browser.test-support.ts'
import { UpCluster } from './local-cluster.test-support.ts'

test('an operator finds a group that stands still, looks at its next message, and skips it', async () => {
  const [cluster, browser] = [await UpCluster.start(1), await TestBrowser.start()]
  onTestFinished(() => browser.close().then(() => cluster.stop()))
  await using althing = await open(cluster.url, { timeout: '1m' })
  const { page } = browser
  const orders = althing.topics.open('orders')
  await orders.publishMany([{ data: 'fine' }, { data: '<b>poison</b>' }, { data: 'later' }])
  await orders.resetOffsets('eu/billing', { to: { offsets: { 0: 1 } } })
  await page.goto(`${cluster.consoleOf(1)}#/topics`)
  await page.locator('[data-test=topics]', { hasText: 'No members' }).getByRole('link').click()
  await page.locator('[data-trouble=stopped]', { hasText: 'Unread messages: 2' }).waitFor()
  await page.getByRole('button', { name: 'Look at the next message' }).click()
  expect(await page.locator('.preview').first().textContent()).toBe('"<b>poison</b>"')

  await page.getByRole('button', { name: 'Consumer groups' }).click()
  await page.getByRole('button', { name: 'Reset offsets' }).click()
  const dialog = page.getByRole('dialog')
  await dialog.getByRole('button', { name: 'End' }).click()
  await dialog.getByText('skips 2').waitFor()
  expect((await orders.lag('eu/billing')).total).toBe(2)
  await dialog.getByRole('button', { name: 'Reset offsets' }).click()
  await page.getByText('Nothing is stuck.').waitFor()
  expect((await orders.lag('eu/billing')).total).toBe(0)
  const check = Child.command(['check', 'replicas', '--url', cluster.url])
  expect((await check.ending()).code, check.errors).toBe(0)
  expect(browser.errors).toEqual([])
})
