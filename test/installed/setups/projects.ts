// Empty projects that install the archive beside a tool, with the files that docs/start/setups.md shows.
import { mkdirSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { inject } from 'vitest'
import { readText } from '../../architecture/source-tree.ts'
import { scratchFolder } from '../../processes/support/scratch-folder.ts'
import { run } from '../user-folder.ts'

export async function projectWith(...packages: readonly string[]): Promise<string> {
  const folder = scratchFolder('setup')
  writeFiles(folder, { 'package.json': '{ "private": true }' })
  await run(folder, 'npm', 'install', '--no-audit', '--no-fund', inject('archive'), ...packages)
  return folder
}

export function writeFiles(folder: string, files: Readonly<Record<string, string>>): void {
  for (const [name, text] of Object.entries(files)) {
    mkdirSync(dirname(join(folder, name)), { recursive: true })
    writeFileSync(join(folder, name), text)
  }
}

/** The code blocks that begin with these file names. */
export function documentedFiles(...names: readonly string[]): Record<string, string> {
  const pages = readText('docs/start/setups.md') + readText('docs/start/nextjs.md')
  const blocks = [...pages.matchAll(/```js\n\/\/ (\S+)\n([^]*?)```/g)]
  return Object.fromEntries(
    names.map((name) => {
      const code = blocks.find(([, shown]) => shown === name)?.[2]
      if (code === undefined) throw new Error(`the page shows no ${name}`)
      return [name, code]
    }),
  )
}
