// bundles.test.ts has the other formats and the optional clients.
import { join } from 'node:path'
import { afterAll, expect, test } from 'vitest'
import { removeScratchFolders, scratchFolder } from '../../processes/support/scratch-folder.ts'
import { folderWith, tool } from '../programs.ts'
import { DevNode } from '../servers.ts'
import { run } from '../user-folder.ts'
import { jobProgram } from './job-program.ts'

afterAll(removeScratchFolders)

test('a minified bundle completes a job in a folder without packages', async ({ onTestFinished }) => {
  const folder = scratchFolder('bundle')
  const flags = ['--bundle', '--minify', '--platform=node', `--outfile=${join(folder, 'job.cjs')}`]
  await run(folderWith({ 'job.mjs': jobProgram }), tool('.bin/esbuild'), 'job.mjs', ...flags)
  const node = await DevNode.start()
  onTestFinished(() => node.stop())
  for (const url of ['memory:', 'file:./data', node.url])
    expect(await run(folder, process.execPath, 'job.cjs', url)).toBe('hello, ada')
})
