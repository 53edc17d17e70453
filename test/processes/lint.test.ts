// The built plugin under real oxlint. test/installed/setups/eslint.test.ts has ESLint.
import { spawnSync } from 'node:child_process'
import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { afterAll, expect, test } from 'vitest'
import { serviceFiles } from '../../src/programs/command/init/service-files.ts'
import { templates } from '../../src/programs/command/init/templates.ts'
import { lintedFile, lintedTypes, wrongLines } from '../../src/frameworks/lint/lint-cases.test-support.ts'
import { removeScratchFolders, scratchFolder } from './support/scratch-folder.ts'

afterAll(removeScratchFolders)

interface Diagnostic {
  readonly code: string
  readonly filename: string
  readonly labels: readonly { readonly span: { readonly line: number } }[]
}

test.each(templates)(
  "the %s starter's settings find the wrong lines of a new file, and no others",
  (template) => {
    const folder = scratchFolder('lint')
    const text = lintedFile + lintedTypes
    const files = serviceFiles({ name: 'service', template, framework: 'hono', althing: '*' })
    for (const [name, content] of files.set('src/wrong.ts', text)) {
      mkdirSync(dirname(join(folder, name)), { recursive: true })
      writeFileSync(join(folder, name), content)
    }
    mkdirSync(join(folder, 'node_modules'))
    symlinkSync(resolve('.'), join(folder, 'node_modules', 'althing'), 'junction')
    const args = [resolve('node_modules/oxlint/bin/oxlint'), 'src', '--format=json']
    const { status, stdout, stderr } = spawnSync(process.execPath, args, { cwd: folder, encoding: 'utf8' })
    expect([status, stdout[0]], stdout + stderr).toEqual([1, '{'])
    const found = (JSON.parse(stdout).diagnostics as Diagnostic[])
      .filter(({ code, filename }) => code.startsWith('althing') || !filename.endsWith('wrong.ts'))
      .map(({ filename, labels }) => `${filename}:${labels[0]?.span.line}`)
    expect(found.sort()).toEqual(
      wrongLines(text)
        .map((line) => `src/wrong.ts:${line}`)
        .sort(),
    )
  },
)
