import { open } from 'althing'
import { reject } from 'althing/transactions'
import { expect, onTestFinished, test } from 'vitest'
import { Child } from '../processes/support/child.ts'
import { TestBrowser } from './browser.test-support.ts'
import { UpCluster } from './local-cluster.test-support.ts'

test('an operator finds a transaction in doubt, and can do only what is safe', async () => {
  const [cluster, browser] = [await UpCluster.start(1), await TestBrowser.start()]
  onTestFinished(() => browser.close().then(() => cluster.stop()))
  await using althing = await open(cluster.url, { timeout: '1m' })
  const { transactions } = althing
  const { page } = browser
  let isFrozen = true
  const stock = transactions.storeParticipant({ commit: () => {} })
  const bank = transactions.storeParticipant({
    commit: () => isFrozen && Promise.reject(reject('account <b>frozen</b>')),
  })
  const order = transactions.coordinator('order', { stock, bank }, { protocol: 'tcc' })
  const { id } = await order.start({ stock: 1, bank: 1 }, { id: 'eu/7' })
  await page.goto(`${cluster.consoleOf(1)}#/transactions`)
  await page.locator('[data-test=transactions]', { hasText: 'Parked' }).getByRole('link').click()
  await page.locator('[data-test=steps]', { hasText: 'account <b>frozen</b>' }).waitFor()
  expect(await page.locator('.view-head button').allTextContents()).toEqual(['Retry now', 'Done by hand'])
  const cancel = Child.command(['tx', 'cancel', 'order', id, '--url', cluster.url])
  expect([(await cancel.ending()).code, cancel.errors]).toEqual([
    1,
    expect.stringContaining('safe actions: retry, skip'),
  ])
  isFrozen = false
  await page.getByRole('button', { name: 'Retry now' }).click()
  await page.getByRole('dialog').getByRole('button', { name: 'Retry now' }).click()
  await page.getByText('Completed').waitFor()
  expect(browser.errors).toEqual([])
})
