// The agents template in a browser, with its real process.
import { copyFileSync, mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { build } from 'esbuild'
import type { Page } from 'playwright-core'
import { expect, onTestFinished, test } from 'vitest'
import {
  type ChatRequest,
  type Script,
  startScriptedModel,
} from '../../apps/starter/agents/src/scripted-model.ts'
import { Fleet } from '../installed/agents/fleet.ts'
import { packageFolder } from '../processes/support/package-folder.ts'
import { TestBrowser } from './browser.test-support.ts'

/** It is inside the checkout, so that it finds `althing` and the other packages. */
async function builtTemplate(): Promise<string> {
  const source = join(packageFolder, 'apps/starter/agents')
  mkdirSync(join(packageFolder, '.cache'), { recursive: true })
  const folder = mkdtempSync(join(packageFolder, '.cache/chat-'))
  const output = {
    outfile: join(folder, 'dist/main.js'),
    format: 'esm',
    platform: 'node',
    tsconfigRaw: {},
  } as const
  await build({ ...output, entryPoints: [join(source, 'src/main.ts')], bundle: true, packages: 'external' })
  copyFileSync(join(source, 'chat.html'), join(folder, 'chat.html'))
  return folder
}

const textsOf = (page: Page): Promise<string[]> => page.locator('.question, .answer').allTextContents()

test('a user edits a question, approves in a second tab, and loses no word when the server is killed', async () => {
  const calls: string[] = []
  async function* script({ model, messages }: ChatRequest): Script {
    const { role, content = '' } = messages.at(-1) ?? {}
    calls.push(`${model}: ${content}`)
    if (content === 'mail') return yield { tool: 'sendMail', input: { to: 'ada', text: 'hi' } }
    yield role === 'tool' ? `Sent, says ${model}` : `About ${content}`
    if (role === 'tool' && model === 'first') await new Promise(() => {})
    yield '.'
  }
  const [folder, { server, url }, browser] = await Promise.all([
    builtTemplate(),
    startScriptedModel(script),
    TestBrowser.start(),
  ])
  const fleet = new Fleet(folder, { ALTHING_URL: `file:${join(folder, 'data')}`, MODEL_URL: url })
  onTestFinished(async () => {
    server.close()
    await Promise.all([browser.close(), fleet.close()])
    rmSync(folder, { recursive: true, force: true })
  })
  await fleet.start('first')
  const [{ page }, address] = [browser, await fleet.listen()]
  await page.goto(address)
  await page.getByLabel('Question').fill('Paris')
  await page.getByRole('button', { name: 'Send' }).click()
  await expect.poll(() => textsOf(page)).toEqual(['Paris', 'About Paris.'])
  await page.getByRole('button', { name: 'Stop' }).waitFor({ state: 'hidden' })

  page.once('dialog', (dialog) => void dialog.accept('mail'))
  await page.getByRole('button', { name: 'Edit' }).click()
  await page.getByRole('button', { name: 'Approve' }).waitFor()

  const tab = await page.context().newPage()
  await tab.goto(address)
  await tab.getByRole('button', { name: 'Approve' }).click()
  await expect.poll(() => textsOf(tab)).toEqual(['mail', 'Sent, says first'])

  await fleet.serving.get('first')?.child.kill()
  await fleet.start('second')
  fleet.routeBrowserTo('second')
  await expect.poll(() => textsOf(tab)).toEqual(['mail', 'Sent, says second.'])

  // The first tab still shows the button. Its answer joins the same turn.
  await page.getByRole('button', { name: 'Approve' }).click()
  await expect.poll(() => textsOf(page)).toEqual(['mail', 'Sent, says second.'])
  await page.reload()
  await expect.poll(() => textsOf(page)).toEqual(['mail', 'Sent, says second.'])
  expect(await page.getByRole('listitem').allTextContents()).toEqual([
    expect.stringContaining('sendMail did nothing'),
  ])
  expect(calls.map((call) => call.slice(0, 16))).toEqual([
    'first: Paris',
    'first: mail',
    'first: sendMail ',
    'second: sendMail',
  ])
})
