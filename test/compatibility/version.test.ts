import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { version } from '../../src/core/base/version.ts'
import { packageFolder } from '../processes/support/package-folder.ts'
import { releaseHistory } from './release-history.ts'
import { storedFile } from './stored-data.ts'

const read = (file: string): string => readFileSync(join(packageFolder, file), 'utf8')
const recorded = releaseHistory.flatMap((release) => release.version ?? [])

test("the package's version is not that of a recorded release", () => {
  expect(recorded).not.toContain(version)
})

test('every recording is in the history', () => {
  const commits = releaseHistory.map(({ commit }) => commit)
  expect(readdirSync(storedFile('releases')).sort()).toEqual(commits.sort())
  expect(recorded).toHaveLength(commits.length - 1)
})

// The steps of an older release move to docs/operations/older-releases.md.
test('the changelog has this version and the newest releases, without a gap', () => {
  const sections = read('CHANGELOG.md').match(/(?<=^## )\S+/gm) ?? []
  expect(sections).toEqual([version, ...recorded.toReversed()].slice(0, Math.max(2, sections.length)))
})

test.each(['package.json', 'package-lock.json'])('%s has the version that the code reports', (file) => {
  expect(JSON.parse(read(file))).toHaveProperty('version', version)
})

test('the manual installs this version', () => {
  const named = readdirSync(join(packageFolder, 'docs'), { recursive: true, encoding: 'utf8' })
    .filter((page) => page.endsWith('.md'))
    .flatMap((page) => read(`docs/${page}`).match(/(?<=althing[-:])\d+\.\d+\.\d+/g) ?? [])
  expect(new Set(named)).toEqual(new Set([version]))
})
