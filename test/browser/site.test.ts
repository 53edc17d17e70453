import { spawn } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import path from 'node:path'
import { createInterface } from 'node:readline'
import type { Page } from 'playwright-core'
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest'
import { entryPoints } from '../../scripts/entry-points.mjs'
import { root } from '../architecture/source-tree.ts'
import { TestBrowser } from './browser.test-support.ts'

const folder = path.join(root, 'dist/site')
const server = new AbortController()
let url: string
let browser: TestBrowser
let page: Page

/** Throws if the build fails, as it does for a broken link or an example that does not compile. */
async function buildAndServe(): Promise<string> {
  const command = spawn(process.execPath, ['scripts/docs/site.mjs', '--serve', '--port', '0'], { cwd: root })
  server.signal.addEventListener('abort', () => command.kill())
  const errors = command.stderr.toArray()
  for await (const line of createInterface(command.stdout))
    if (line.startsWith('Serving ')) return line.slice('Serving '.length)
  throw new Error((await errors).join(''))
}

beforeAll(async () => {
  url = await buildAndServe()
  browser = await TestBrowser.start()
  page = browser.page
})

afterEach(() => expect([...browser.errors.splice(0), ...browser.foreign.splice(0)]).toEqual([]))

afterAll(async () => {
  server.abort()
  await browser?.close()
})

const read = (address: string) => readFileSync(path.join(folder, address), 'utf8')
const files = () =>
  readdirSync(folder, { recursive: true, encoding: 'utf8' }).filter((file) => /\.\w+$/.test(file))
const valuesOf = (html: string, pattern: RegExp) =>
  [...html.matchAll(pattern)].map(([, value]) => value as string)

/** Waits until Vue has taken over the page, and its buttons work. */
async function visit(address: string): Promise<void> {
  await page.goto(`${url}${address}`)
  await page.waitForFunction('document.querySelector("#app").__vue_app__')
}

async function expectFirstHit(query: string, address: string): Promise<void> {
  await page.locator('#localsearch-input').fill(query)
  const first = page.locator('a.result').first()
  await expect.poll(() => first.getAttribute('href'), { message: query }).toContain(address)
}

describe('the built files', () => {
  test('every link and anchor leads somewhere, and nothing is loaded from another host', () => {
    const pages = new Map(files().flatMap((file) => (file.endsWith('.html') ? [[file, read(file)]] : [])))
    const anchors = new Map(
      files().map((file) => [file, new Set(['', ...valuesOf(pages.get(file) ?? '', / id="([^"]*)"/g)])]),
    )
    const links = [...pages].flatMap(([from, html]) =>
      [
        ...new Set(
          valuesOf(html.replaceAll(/<a href="https?:|href="data:/g, ''), /<\w[^<>]* (?:href|src)="([^"]*)"/g),
        ),
      ].map((link) => ({ from, link })),
    )
    const broken = links.filter(({ from, link }) => {
      const [file = '', anchor = ''] = link.split('#').map(decodeURIComponent)
      return !anchors.get(file === '' ? from : path.join(path.dirname(from), file))?.has(anchor)
    })
    expect(links.length).toBeGreaterThan(10_000)
    expect(broken).toEqual([])
  })

  test('the API reference has every import path, with options and their defaults', () => {
    const text = entryPoints
      .map((entry) => read(`reference/api/${entry.name.replaceAll('/', '-')}.html`))
      .join('')
    expect(text).toMatch(/<strong>maxWaiters\?<\/strong>.*?<\/p><p>(?:(?!<\/p>)[\s\S])*Default/)
    expect(text).toContain('<strong>tryAcquire</strong>')
    expect(text).not.toContain('<strong>#')
  })

  test('llms.txt and the licences of the bundled packages are there', () => {
    expect(read('llms.txt')).toContain('(docs/guides/locks.md)')
    expect(read('docs/guides/locks.md')).toMatch(/^# /)
    expect(read('licenses.txt')).toMatch(/@mermaid-js\/tiny[^]*minisearch/)
  })
})

test('every diagram is drawn', async () => {
  const addresses = files().filter(
    (file) => /^(?!zh-CN).*\.html$/.test(file) && read(file).includes('<figure data-diagram'),
  )
  expect(addresses).toContain('guides/workflows.html')
  await visit('')
  for (const address of addresses) {
    // VitePress follows a link without loading Mermaid again.
    await page.evaluate(
      `document.body.appendChild(Object.assign(document.createElement('a'), { href: '/${address}' })).click()`,
    )
    const [title = ''] = valuesOf(read(address), /<title>(.*?) \| /g)
    await expect.poll(async () => (await page.title()).startsWith(title), { message: address }).toBe(true)
    await expect
      .poll(async () => browser.errors.length > 0 || (await page.locator('figure > pre').count()) === 0)
      .toBe(true)
    expect(browser.errors.splice(0), address).toEqual([])
    expect((await page.locator('figure > svg').first().boundingBox())?.height, address).toBeGreaterThan(30)
  }
})

test('the landing page leads to the guide, and the sidebar to a block', async () => {
  await visit('')
  await page.getByRole('link', { name: 'Which block do I need?' }).click()
  await page.waitForURL('**/which-block.html')
  await page.locator('.VPSidebar').getByRole('link', { name: 'Locks', exact: true }).click()
  await page.waitForURL('**/guides/locks.html')
})

test('the first hit for a task is its section in a guide, and for a name the reference', async () => {
  await visit('')
  await page.keyboard.press('/')
  await expectFirstHit('how do I retry failing jobs', 'guides/queues.html#retr')
  await expectFirstHit('ALTHING_TOKEN', 'reference/')
  await expectFirstHit('rotate certificates', 'operations/security.html#rotate')
  await expectFirstHit('recover from a lost quorum', 'operations/backup-and-recovery.html#recover')
  await expectFirstHit('stale-token', 'reference/errors.html#stale-token')
  await page.keyboard.press('Enter')
  await page.waitForURL('**/errors.html#stale-token')
})

test('the Chinese search finds words within a sentence, and a guide by its English name', async () => {
  await visit('zh-CN/')
  await page.keyboard.press('/')
  await expectFirstHit('定时任务', 'zh-CN/guides/cron.html')
  await expectFirstHit('防护令牌', 'zh-CN/guides/locks.html')
  await expectFirstHit('semaphore', 'zh-CN/guides/semaphores.html')
})

test('the other language opens at the same section, and says what is translated', async () => {
  const switchTo = async (language: string, from: string, to: string) => {
    await visit(from)
    await page.locator('.VPNavBarTranslations').hover()
    await page.locator('.VPNavBarTranslations').getByRole('link', { name: language }).click()
    await page.waitForURL(`${url}${to}`)
  }
  await switchTo('中文', 'guides/locks.html#guarantees', 'zh-CN/guides/locks.html#guarantees')
  await page.locator('#guarantees', { hasText: '保证' }).waitFor()
  await page.getByText('由模型翻译').waitFor()
  await switchTo('中文', 'internals/formats.html', 'zh-CN/internals/formats.html')
  await page.getByText('还没有中文翻译').waitFor()
  await switchTo('English', 'zh-CN/engines/', 'engines/')
  await switchTo('中文', 'repository/bench/', 'zh-CN/contents.html')
})

test('dark mode follows the system, and draws diagrams again', async () => {
  await visit('guides/workflows.html')
  const fill = 'getComputedStyle(document.querySelector("figure > svg")).fill'
  await page.locator('figure > svg').first().waitFor()
  const light = await page.evaluate<string>(fill)
  await page.emulateMedia({ colorScheme: 'dark' })
  await page.locator('html.dark').waitFor()
  await expect.poll(() => page.evaluate<string>(fill)).not.toBe(light)
})

test('no page scrolls sideways on a phone', async () => {
  await page.setViewportSize({ width: 390, height: 800 })
  for (const address of [
    '',
    'start/comparison.html',
    'reference/api/althing.html',
    'zh-CN/engines/',
    'repository/docs/examples/alerts.yml.html',
  ]) {
    await visit(address)
    expect(await page.evaluate<number>('document.documentElement.scrollWidth'), address).toBe(390)
  }
})
