import { open } from 'althing'
import { aggregates, type Flow } from 'althing/streams'
import { expect, onTestFinished, test } from 'vitest'
import { TestBrowser } from './browser.test-support.ts'
import { UpCluster } from './local-cluster.test-support.ts'

test('an operator sees what a watermark waits for, looks up a key, stops a job at a savepoint, and skips a bad event', async () => {
  const [cluster, browser] = [await UpCluster.start(1), await TestBrowser.start()]
  onTestFinished(() => browser.close().then(() => cluster.stop()))
  await using althing = await open(cluster.url, { timeout: '1m' })
  const { page } = browser
  const clicks = althing.topics.open<number>('clicks', { partitions: 2 })
  for (const timeMs of [61_000, 62_000, 1_000]) await clicks.publish(timeMs, { partition: 0 })
  const pipeline = (flow: Flow) => {
    const byUser = flow.from(clicks, { time: (timeMs) => timeMs, maxDelay: 0 }).keyBy(() => 'ann')
    byUser.window('minutes', { size: '1m' }, aggregates.count()).to(althing.topics.open('counts'))
    byUser.aggregate('pages', { initial: () => new Set<string>(), add: (all) => all.add('<b>home</b>') })
  }
  const job = await althing.streams.run('visits', pipeline, { partitions: 1 })
  await page.goto(`${cluster.consoleOf(1)}#/streams`)
  await page.locator('[data-test=streams]', { hasText: 'Running' }).getByRole('link').click()
  const minutes = page.locator('[data-stage=minutes]')
  await page.getByText('partition 1 of clicks, which has had no event').waitFor()
  await minutes.locator('[data-figure=late]', { hasText: '1' }).waitFor()
  await page.locator('[data-stage=pages] [data-figure=inOut]', { hasText: '3 /' }).waitFor()
  const metrics = await fetch(new URL('/metrics', cluster.consoleOf(1)))
  expect(await metrics.text()).toMatch(
    /^althing_stream_late_events_total\{stream="visits",stage="minutes".*\} 1$/m,
  )

  await page.getByLabel('Operator').selectOption('pages')
  await page.getByRole('textbox', { name: 'Key' }).fill('ann')
  expect(JSON.parse(await page.locator('[data-test=key-state]').innerText())).toEqual({
    $set: ['<b>home</b>'],
  })

  await page.getByRole('button', { name: 'Take a savepoint' }).click()
  const dialog = page.getByRole('dialog')
  await dialog.getByLabel('Name').fill('before')
  await dialog.getByRole('button', { name: 'Stop the job' }).click()
  await dialog.getByRole('button', { name: 'Take a savepoint' }).click()
  await job.done
  await page.locator('[data-test=savepoints]', { hasText: 'before' }).waitFor()

  const payments = althing.topics.open<number | null>('payments')
  await payments.publishMany([1, null, 2].map((data) => ({ data, key: '<i>ann</i>' })))
  const spent = aggregates.sum((cents: number | null) => cents as number)
  const run = () =>
    althing.streams.run('totals', (flow) => flow.from(payments).keyBy().aggregate('spent', spent), {
      until: 'end',
    })
  await expect((await run()).done).rejects.toMatchObject({ code: 'failed' })
  await page.goto(`${cluster.consoleOf(1)}#/streams/totals`)
  await page.getByText(`at offset 1 of partition 0 of 'payments', key "<i>ann</i>"`).waitFor()
  await page.getByRole('button', { name: 'Skip this event' }).click()
  await dialog.getByRole('button', { name: 'Skip this event' }).click()
  await page.locator('[data-test=failure]', { hasText: 'Start its program again' }).waitFor()
  await (await run()).done
  await page.locator('[data-stage=spent] [data-figure=bad]', { hasText: '1' }).waitFor()
  expect(await althing.streams.state('totals', 'spent', '<i>ann</i>')).toBe(3)
  expect(browser.errors).toEqual([])
})
