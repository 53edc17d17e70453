import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { basename, join } from 'node:path'
import type { Page } from 'playwright-core'
import { afterAll, afterEach, beforeAll, expect, onTestFinished, test } from 'vitest'
import { Geometry } from '../../console/src/views/lab/geometry.ts'
import type { LabMessage } from '../../src/testing/lab/lab-run.ts'
import { runLab } from '../../src/testing/lab/run-lab.ts'
import { decodeScenario } from '../../src/testing/lab/scenario.ts'
import { markIdsOf, tourIds } from '../../src/testing/lab/tour.ts'
import { Child } from '../processes/support/child.ts'
import { TestBrowser } from './browser.test-support.ts'
import { UpCluster } from './local-cluster.test-support.ts'

const home = mkdtempSync(join(tmpdir(), 'althing-lab-'))
const folder = join(home, 'my site', '实验室')
const maxBytes = 300_000
let browser: TestBrowser
let page: Page
/** Of the copy that `althing lab` wrote. */
let fileUrl: string

async function lab(...args: string[]): Promise<{ readonly code: number | null; readonly text: string }> {
  const child = Child.command(['lab', ...args])
  const { code } = await child.ending()
  return { code, text: child.lines.join('\n') + child.errors }
}

/** Loads the page anew, so that nothing but the link carries over. */
async function visit(url: string): Promise<void> {
  await page.goto('about:blank')
  await page.goto(url)
  await page.locator('.lab').waitFor()
}

const open = (link: string) => visit(`${fileUrl}#/lab/${link}`)
const button = (name: string) => page.getByRole('button', { name, exact: true })
const textOf = (name: string) => page.locator(`[data-test=${name}]`).first().innerText()
const clock = () => page.locator('.lab-clock').innerText()
/** All that the page says about its runs at the present moment. */
const told = () => page.locator('.lab-clock, .lab-runs, [data-test=actions]').allInnerTexts()
const picture = () => page.evaluate<string>('document.querySelector("canvas").toDataURL()')

/** Presses Tab until the focus is on the control with this name. */
async function tabTo(name: string, key = 'Tab'): Promise<void> {
  const focused =
    '(({ ariaLabel, labels, textContent }) => ariaLabel ?? labels?.[0]?.textContent ?? textContent)(document.activeElement)'
  for (let presses = 0; presses < 60; presses++) {
    await page.keyboard.press(key)
    if ((await page.evaluate<string>(focused)).startsWith(name)) return
  }
  throw new Error(`the keyboard does not reach ${name}`)
}

beforeAll(async () => {
  fileUrl = (JSON.parse((await lab(folder, '--json')).text) as { url: string }).url
  browser = await TestBrowser.start()
  page = browser.page
  // Nothing then plays by itself.
  await page.emulateMedia({ reducedMotion: 'reduce' })
})

afterEach(() => {
  expect(browser.errors.splice(0)).toEqual([])
  expect(browser.foreign.filter((url) => !url.startsWith('file:'))).toEqual([])
})

afterAll(async () => {
  await browser.close()
  rmSync(home, { recursive: true, force: true })
})

test('the folder holds less than 300 kB', () => {
  const sizes = readdirSync(folder).map((name) => statSync(join(folder, name)).size)
  expect(sizes).toHaveLength(5)
  expect(sizes.reduce((sum, size) => sum + size)).toBeLessThan(maxBytes)
})

test('the command replaces an earlier copy, and no other page', async () => {
  expect((await lab(folder)).text).toBe(`Open this in a browser:\n${fileUrl}`)
  writeFileSync(join(home, 'index.html'), 'mine')
  expect(await lab(home)).toEqual({ code: 2, text: expect.stringContaining('a new or empty folder') })
  expect(readFileSync(join(home, 'index.html'), 'utf8')).toBe('mine')
})

test('a shared link replays the same run: from a file, under any path, and in the console', async () => {
  const cluster = await UpCluster.start(1)
  const site = createServer(({ url = '' }, reply) => {
    const type = { css: 'text/css', svg: 'image/svg+xml', js: 'text/javascript' }[url.split('.')[1] ?? '']
    reply.setHeader('Content-Type', type ?? 'text/html')
    reply.end(readFileSync(join(folder, type === undefined ? 'index.html' : basename(url))))
  })
  onTestFinished(async () => {
    await page.goto('about:blank')
    site.close().closeAllConnections()
    await cluster.stop()
  })
  await new Promise<void>((resolve) => site.listen(0, '127.0.0.1', resolve))

  await visit(fileUrl)
  await page.getByLabel('Compare with').selectOption('Paxos')
  await page.getByLabel('Length').selectOption('5 s')
  await button('Next seed').click()
  await page.getByRole('slider').fill('1500')
  await button('Kill').click()
  await page.getByRole('slider').fill('3000')
  await button('Write').click()
  await page.getByRole('slider').fill('3200')
  await button('Share this run').click()
  const link = await page.locator('.lab-link input').inputValue()
  const scenario = 'raft_5_2_6000_write.1200.leader.1_kill.1500.leader_write.3000.leader.2'
  expect(link).toBe(`${fileUrl}#/lab/${scenario}/paxos/3200ms`)
  await page.waitForURL(link)
  const [before, drawn] = [await told(), await picture()]
  const {
    node,
    startMs,
    endMs = 0,
  } = runLab({ ...decodeScenario(scenario), protocol: 'paxos' }).operations[1] ?? { startMs: 0 }
  expect(before.join()).toContain(`Paxos: node ${node}, done after ${Math.round(endMs - startMs)} ms`)

  await visit(link)
  expect(await told()).toEqual(before)
  await expect.poll(async () => (await picture()) === drawn).toBe(true)
  await visit(link.replace(fileUrl, `http://127.0.0.1:${(site.address() as AddressInfo).port}/some/path/`))
  expect(await told()).toEqual(before)

  const loaded = () =>
    page.evaluate<{ name: string; encodedBodySize: number }[]>(
      'performance.getEntriesByType("resource").filter(({ name }) => name.includes("/assets/")).map((each) => each.toJSON())',
    )
  await page.goto(cluster.consoleOf(1))
  await page.getByRole('link', { name: 'Lab' }).waitFor()
  expect((await loaded()).filter(({ name }) => name.includes('lab'))).toEqual([])
  await page.goto(link.replace(fileUrl, cluster.consoleOf(1)))
  await expect.poll(told).toEqual(before)
  const sizes = (await loaded()).map(({ encodedBodySize }) => encodedBodySize)
  expect(sizes.reduce((sum, size) => sum + size)).toBeLessThan(maxBytes)
  await page.getByRole('link', { name: /^Members/ }).click()
  await page.locator('.lab').waitFor({ state: 'detached' })
  await page.goBack()
  await expect.poll(told).toEqual(before)
})

test('the keyboard alone plays, steps, reads a message, kills a node and takes that back', async () => {
  await open('raft_3_1_5000/1500ms')
  const whole = await told()
  await tabTo('Kill')
  await page.keyboard.press('Enter')
  await expect.poll(() => textOf('actions')).toMatch(/1\.500 s\s+Kill the leader node \d/)
  expect(await page.locator('[data-status=down]').count()).toBe(1)
  await tabTo('Remove: Kill the leader')
  await page.keyboard.press('Enter')
  await expect.poll(told).toEqual(whole)

  await tabTo('Space-time diagram of Raft', 'Shift+Tab')
  await page.keyboard.press('Home')
  await page.keyboard.press('ArrowRight')
  const first = await textOf('moment')
  await page.keyboard.press('ArrowRight')
  expect(await textOf('moment')).toMatch(/^preVote from node \d to node \d, sent at .* It arrives at .*term=/)
  await page.keyboard.press('ArrowLeft')
  expect(await textOf('moment')).toBe(first)
  const paused = await clock()
  await page.keyboard.press('Space')
  await expect.poll(clock).not.toBe(paused)
  await page.keyboard.press('End')
  await button('Play').waitFor()
  expect(await clock()).toBe('5.000 s')
})

test('a click on the diagram chooses a node or reads a message, and a drag moves the time', async () => {
  await open('2pc_3_1_2000_write.300.1.1/400ms')
  await expect.poll(async () => (await picture()).length).toBeGreaterThan(5_000)
  const { x = 0, y = 0, width = 0, height = 0 } = (await page.locator('canvas').boundingBox()) ?? {}
  const at = new Geometry({ width, height, nodes: 3, nowMs: 400, spanMs: 1_500, endMs: 2_000 })
  const { messages } = runLab(decodeScenario('2pc_3_1_2000_write.300.1.1'))
  const vote = messages.find(({ kind, from }) => kind === 'vote' && from === 3) as LabMessage
  const [x1, y1, x2, y2] = at.line(vote)
  await page.mouse.click(x + (2 * x1 + x2) / 3, y + (2 * y1 + y2) / 3)
  expect(await textOf('moment')).toMatch(/^vote from node 3 to node 1/)

  await page.mouse.move(x + 600, y + at.y(2))
  await page.mouse.down()
  await page.mouse.move(x + 500, y + at.y(2))
  await page.mouse.up()
  await page.mouse.click(x + 600, y + at.y(2))
  await button('Cut').click()
  const atMs = Math.round(400 + 100 / at.pixelsPerMs)
  expect(await textOf('actions')).toMatch(new RegExp(`0.${atMs} s\\s+Cut node 2 off from all others`))
})

test('a violation has its shortest failing history', async () => {
  await open('3pc_5_1_4000_write.300.1.1_split.375.1-2-3_read.2500.2_kill.3000.4/0ms')
  expect(await textOf('verdict')).toContain('One transaction has two outcomes')
  await button('Shortest failing history').click()
  await expect.poll(() => textOf('shortest')).toContain('needs 2 of the 4 actions')
  await button('Keep only these').click()
  await expect.poll(() => page.locator('[data-test=actions] li').count()).toBe(2)
  expect(await textOf('verdict')).toContain(`Violation at ${await clock()}`)
})

test('the whole tour fits a phone, in English and in Chinese', async () => {
  await page.setViewportSize({ width: 390, height: 844 })
  onTestFinished(async () => {
    await page.setViewportSize({ width: 1280, height: 900 })
    await page.evaluate('localStorage.clear()')
  })
  await visit(fileUrl)
  await button('Start the tour').click()
  const [onward, switchLanguage] = [page.locator('.lab-caption .primary'), page.locator('.head-tools [lang]')]
  const check = async (pattern: RegExp) => {
    expect(await textOf('caption')).toMatch(pattern)
    expect(await page.locator('.lab').innerText()).not.toMatch(/\{\w+\}|undefined|NaN/)
    expect(await page.evaluate('document.documentElement.scrollWidth')).toBe(390)
  }
  for (const id of tourIds) {
    const { length } = markIdsOf(id)
    for (let mark = 0; mark < length; mark++) await onward.dispatchEvent('click')
    await check(new RegExp(`^${length}/${length} [\\w ]`))
    await switchLanguage.dispatchEvent('click')
    await check(new RegExp(`^${length}/${length} .*\\p{Script=Han}`, 'u'))
    await switchLanguage.dispatchEvent('click')
    await onward.dispatchEvent('click')
  }
  await button('Start the tour').waitFor()
  const box = await page.locator('canvas').boundingBox()
  expect(box && box.y >= 0 && box.y + box.height <= 845).toBe(true)
})

test('a broken link says what is wrong, as text, and offers a new run', async () => {
  await open('raft_5_1_6000_kill.20')
  expect(await page.getByRole('alert').innerText()).toContain('It may have been cut short')
  await page.goto(`${fileUrl}#/lab/raft_50_1_6000/0ms`)
  await page.getByText('nodes is 50, but must be a whole number from 3 to 9').waitFor()
  await page.goto(`${fileUrl}#/lab/raft_5_1_6000_&lt;b&gt;/0ms`)
  await page.getByText('"&lt;b&gt;"').waitFor()
  await button('Start a new run').click()
  expect(await textOf('verdict')).toMatch(/^Safe\./)

  await page.getByLabel('Seed').fill('-1')
  expect(await page.getByRole('alert').innerText()).toContain('a whole number from 0 to 4294967295')
})
