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
  const cancel = Child.command(['workflows', 'cancel', 'order', id, '--url', cluster.url])
  expect([(await cancel.ending()).code, cancel.errors]).toEqual([
    1,
    expect.stringContaining('safe actions: retry, skip'),
  ])
  isFrozen = false
  await page.getByRole('button', { name: 'Retry now' }).click()
  await page.getByRole('dialog').getByRole('button', { name: 'Retry now' }).click()
  await page.getByText('Completed').waitFor()

  const leave = transactions.open('leave', async (saga, who: string) => {
    await saga.step('ask', () => `asked for <i>${who}</i>`)
    return await saga.waitFor('decision')
  })
  for (const who of ['ada', 'bob', 'cy', 'dee']) await leave.start(who, { id: who })
  await page.getByRole('link', { name: 'All transactions' }).click()
  await page.getByText('All transactions have ended.').waitFor()
  await page.locator('nav a[href="#/workflows"]').click()
  await page.locator('[data-test=definitions]', { hasText: 'leave' }).waitFor()
  await page.getByLabel('Name').fill('leave')
  await page.locator('[data-test=transactions]').getByRole('link', { name: 'ada' }).click()
  await page.locator('[data-test=steps]', { hasText: 'asked for <i>ada</i>' }).waitFor()
  await page.getByRole('button', { name: 'Skip a step' }).click()
  await page.getByLabel('Result as JSON').fill('"granted"')
  await page.getByRole('dialog').getByRole('button', { name: 'Skip a step' }).click()
  expect(await leave.result('ada')).toBe('granted')
  await page.goBack()
  await page.locator('[data-test=transactions]').getByRole('link', { name: 'dee' }).click()
  await page.locator('[data-test=steps]', { hasText: 'decision' }).waitFor()
  await page.getByRole('button', { name: 'Send a signal' }).click()
  await page.getByLabel('Payload as JSON').fill('{"days":3}')
  await page.getByRole('dialog').getByRole('button', { name: 'Send a signal' }).click()
  expect(await leave.result('dee')).toEqual({ days: 3 })
  await page.goBack()
  await page.getByRole('button', { name: 'Unfinished' }).click()
  await page.getByText('For all that match').waitFor()
  await page.getByRole('button', { name: 'Terminate', exact: true }).click()
  await page.getByRole('dialog').getByRole('button', { name: 'Terminate' }).click()
  await page.getByText('Accepted for 2.').waitFor()
  await expect(leave.result('cy')).rejects.toThrow('terminated')
  expect(browser.errors).toEqual([])
})
