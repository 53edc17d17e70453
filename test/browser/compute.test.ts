import { once } from 'node:events'
import { type Althing, open } from 'althing'
import type { MapReduceJob, TaskContext } from 'althing/compute'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { TestBrowser } from './browser.test-support.ts'
import { UpCluster } from './local-cluster.test-support.ts'

let cluster: UpCluster
let browser: TestBrowser
let althing: Althing

const hold = (_: unknown, { signal }: TaskContext) => once(signal, 'abort')
const count: MapReduceJob = { map: (word, emit) => emit(word, 1) }

beforeAll(async () => {
  cluster = await UpCluster.start(1)
  browser = await TestBrowser.start()
  althing = await open(cluster.url, { timeout: '1m' })
})

afterAll(async () => {
  await althing?.close()
  await browser?.close()
  await cluster?.stop()
})

test('an operator sees why a task waits, and cancels it', async () => {
  const { page } = browser
  const { compute } = althing
  const shows = (part: string, hasText: string) => page.locator(`[data-test=${part}]`, { hasText }).waitFor()
  await page.goto(`${cluster.consoleOf(1)}#/compute`)
  await page.getByText('There are no workers.').waitFor()
  await compute.work({ tasks: { hold, count }, name: 'render', zone: 'eu-1', cpu: 2, memory: '1GiB' })
  await compute.mapReduce('count', { input: ['a'] })
  await compute.deploy('web', 'hold')
  await shows('services', '1 / 1')
  await shows('jobs', '1 of 1 tasks')
  const task = await compute.submit('hold', null, { id: 'films/<b>7</b>', memory: '1GiB' })
  await shows('waiting', 'No worker has room')
  await page.setViewportSize({ width: 375, height: 700 })
  expect(await page.evaluate('document.documentElement.scrollWidth')).toBeLessThanOrEqual(375)
  await page.getByRole('link', { name: task.id }).click()
  await shows('obstacles', 'Memory: needs 1')
  await page.getByRole('button', { name: 'Cancel the task' }).click()
  await page.getByRole('dialog').getByRole('button', { name: 'Cancel the task' }).click()
  await expect(task.result()).rejects.toMatchObject({ code: 'aborted' })
  expect(browser.errors).toEqual([])
})
