// The Windows build of Node.js, under Wine. Wine has Windows' paths, sharing modes and process model, but not NTFS.
import { readFileSync } from 'node:fs'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { reservePorts } from '../../engines/servers/reserve-ports.ts'
import { removeScratchFolders } from '../../processes/support/scratch-folder.ts'
import { addPackages, folderWith } from '../programs.ts'
import { exampleFiles, exampleNames, expectExamplesPrinted } from './examples.ts'
import { jobProgram } from './job-program.ts'
import { Wine } from './wine.ts'

let wine: Wine
beforeAll(async () => {
  wine = await Wine.start()
})
afterAll(async () => {
  await wine.stop()
  removeScratchFolders()
})

const files = {
  'job.mjs': jobProgram,
  'on-windows.mjs': readFileSync(new URL('on-windows.mjs', import.meta.url), 'utf8'),
}

test.each([
  ['a job completes on memory: and on every form of file: URL', 'urls'],
  [
    'a folder is held against other processes, and keeps acknowledged writes when its holder is killed',
    'kill',
  ],
  ['of eight that open a folder at once, one gets it', 'race'],
  ['file: keeps the blobs contract', 'blobs'],
  ['file: keeps the log contract', 'log'],
  ['a task runs in a child process', 'tasks'],
  ['althing dev serves jobs, the console and other commands', 'dev'],
  ['the nodes of althing up end when it is killed', 'orphans'],
  ['althing demo serves Agora, and stops its nodes in good order', 'demo'],
])('%s', async (_, scenario) => {
  const ports = (await reservePorts(2)).map(String)
  expect(await wine.node(folderWith(files), 'on-windows.mjs', scenario, ...ports)).toBe('')
})

test('the examples of the manual print what they say', async () => {
  // This one runs openssl.
  const names = exampleNames.filter((name) => name !== 'gateway-tls')
  const folder = folderWith(exampleFiles('mjs', names))
  addPackages(folder, ['zod'])
  await wine.node(folder, 'examples.mjs')
  expectExamplesPrinted(folder, names)
})
