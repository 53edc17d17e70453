// Follows docs/start/tutorial.md: its commands and code come from the page, and run in a shell.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { copyFileSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, expect, inject, onTestFinished, test } from 'vitest'
import { version } from '../../src/core/base/version.ts'
import { readText } from '../architecture/source-tree.ts'
import { PostgresServer, postgresUnavailable } from '../engines/servers/postgres-server.ts'
import { reservePorts } from '../engines/servers/reserve-ports.ts'
import { removeScratchFolders, scratchFolder } from '../processes/support/scratch-folder.ts'
import { env, run } from './user-folder.ts'

afterAll(removeScratchFolders)

const sections = readText('docs/start/tutorial.md').split(/^## \d\. /m)
const fenced = /```ts\n([^]*?)```/g
const codeOf = (part: number) => [...(sections[part] ?? '').matchAll(fenced)].map(([, code]) => code)

test.skipIf(postgresUnavailable() !== undefined)('the tutorial does what it says', async () => {
  const postgres = await PostgresServer.start()
  onTestFinished(() => postgres.stop())
  const [port] = await reservePorts(1)
  const root = scratchFolder('tutorial')
  const shop = join(root, 'shop')
  const linesOf = (part: number): string[] =>
    ((sections[part] ?? '').replaceAll(fenced, '').match(/(?<=^ {4}).+/gm) ?? []).map((line) =>
      line.replaceAll(':3000', `:${port}`).replace(/postgres:\S+/, postgres.url),
    )
  let exports = `export PORT=${port}`
  const shell = (lines: string[], folder = shop) => run(folder, 'bash', '-ec', [exports, ...lines].join('\n'))
  let printed = ''
  const prints = (text: string) => expect.poll(() => printed).toContain(text)
  const background = async (line: string, ready: RegExp) => {
    const child = spawn('bash', ['-c', `${exports}\n${line}`], { cwd: shop, env, detached: true })
    const [from, closed] = [printed.length, once(child, 'close')]
    for (const stream of [child.stdout, child.stderr]) stream.on('data', (text) => (printed += text))
    const stop = async () => {
      if (child.exitCode === null && child.signalCode === null) process.kill(-(child.pid as number), 'SIGINT')
      await closed
    }
    onTestFinished(stop)
    await expect.poll(() => printed.slice(from)).toMatch(ready)
    return { stop, closed, url: ready.exec(printed.slice(from))?.[1] }
  }
  const start = () => background('npm start', /Listening on (\S+)/)

  copyFileSync(inject('archive'), join(root, `althing-${version}.tgz`))
  writeFileSync(join(root, 'package.json'), '{}')
  await shell(linesOf(1), root)

  const killed = await start()
  await shell(linesOf(2).slice(1))
  await prints('charged order 1')
  await expect.poll(() => shell(['npx althing workflows show order 1'])).toContain('packed')
  await shell(linesOf(3))
  await killed.closed
  const onFolder = await start()
  await shell(linesOf(4))
  await prints('shipped order 1')
  expect(await shell(['export ALTHING_SEEDS=1', ...linesOf(5)])).toMatch(/fail 0/)

  const [secondOrder = '', consoleLine] = linesOf(6)
  await shell([secondOrder])
  await prints('charged order 2')
  const page = await background(
    `${consoleLine} --listen 127.0.0.1:0`,
    /(http:\/\/127\.0\.0\.1:\d+\/t\/\w+)\//,
  )
  expect(await (await fetch(`${page.url}/api/v1/workflows/definitions`)).text()).toContain('"order"')
  await page.stop()
  await onFolder.stop()

  await shell(linesOf(7).slice(0, -1))
  exports += `\n${linesOf(7)[1]}`
  const onPostgres = await start()

  const file = join(shop, 'src', 'fulfilment.ts')
  const before = readFileSync(file, 'utf8')
  const paste = (code = '') => writeFileSync(file, before.replace(/^.*waitFor/m, `${code}$&`))
  const [check = '', ...orders] = linesOf(8)
  paste(codeOf(8)[0])
  const refused = await shell([check]).catch((error) => error)
  expect(refused.code).toBe(1)
  expect(refused.stdout).toMatch(/asks for "confirm".*\n  2\n/)
  paste(codeOf(8)[1])
  await shell([check])
  await onPostgres.stop()
  await start()
  await shell(orders)
  await prints('confirmed order 3')
  await prints('shipped order 2')
  expect(printed.match(/(charged|confirmed) order \d/g)).toEqual([
    'charged order 1',
    'charged order 2',
    'charged order 3',
    'confirmed order 3',
  ])
})
