import { writeFileSync } from 'node:fs'
import path from 'node:path'
import { expect, test } from 'vitest'
import { llmsFile, llmsText } from '../scripts/docs/llms-text.ts'
import { referencePages, regenerated } from '../scripts/docs/reference/references.ts'
import { Repository } from '../scripts/docs/repository.ts'
import { root } from './architecture/source-tree.ts'

const repository = new Repository(root)
const options = 'docs/reference/options.md'

async function check(file: (typeof referencePages)[number] | typeof llmsFile): Promise<void> {
  const page = file === llmsFile ? llmsText(repository) : await regenerated(repository, file)
  if (process.env['ALTHING_WRITE_PAGES'] === '1') writeFileSync(path.join(root, file), page)
  expect(repository.read(file), `${file} is out of date. Run: node scripts/docs/pages.mjs`).toBe(page)
}

test.each(referencePages.filter((file) => file !== options))('%s matches the sources', (file) => check(file))

test(`${llmsFile} matches the manual`, () => check(llmsFile))

// This page needs the types of the whole package.
test(`${options} matches the sources`, { tags: 'long' }, () => check(options))
