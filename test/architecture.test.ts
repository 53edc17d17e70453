import { describe, expect, test } from 'vitest'
import { entryPoints } from '../scripts/entry-points.mjs'
import { blockNameViolations } from './architecture/block-names.ts'
import { importCycles } from './architecture/cycles.ts'
import { forbiddenUses } from './architecture/forbidden.ts'
import { maxLines, longFunctions } from './architecture/function-length.ts'
import {
  appViolations,
  barrelViolations,
  consoleViolations,
  floors,
  layerViolations,
  usersOf,
} from './architecture/layers.ts'
import { nameViolations } from './architecture/names.ts'
import { deprecations, migrationViolations, releaseNumbers } from './architecture/releases.ts'
import { repeatedExpectations } from './architecture/repeated-expectations.ts'
import { isTest, readSources } from './architecture/source-tree.ts'
import { workflowEngineViolations, workflowFolderViolations } from './architecture/workflow-engine.ts'
import { machineTraces, trackedFiles } from './architecture/tracked-text.ts'

const library = readSources(['src'])
const apps = readSources(['apps'])
const webConsole = readSources(['console'])
const all = [...library, ...apps, ...webConsole, ...readSources(['bench', 'test'])]
const plainListen = /\.listen\((port\b|\d|\{ (host|port)\b)/

describe('the architecture', () => {
  test('imports follow the direction of the layers', () => {
    expect(layerViolations(library)).toEqual([])
  })

  test('src has only the folders of the map', () => {
    expect(new Set(library.map(({ path }) => path.split('/')[1]))).toEqual(new Set(floors))
  })

  test.each(['actors', 'streams'])('%s can be removed with its line in the list', (block) => {
    expect(usersOf(block, library)).toEqual(['src/blocks/list.ts'])
  })

  test('the cluster, the server and the command know no block by name', () => {
    const blocks = library.flatMap(({ path }) => /^src\/blocks\/([^/]+)\/block\.ts$/.exec(path)?.[1] ?? [])
    expect(blockNameViolations(library, blocks)).toEqual([])
  })

  test('the workflow engine knows no key, and no commit protocol', () => {
    expect(workflowEngineViolations(library)).toEqual([])
  })

  test('the folders of workflows form no cycle', () => {
    expect(workflowFolderViolations(library)).toEqual([])
  })

  test('only migrations name a release, and only their own block imports them', () => {
    expect([...releaseNumbers(library), ...migrationViolations(library)]).toEqual([])
  })

  test('no name is deprecated', () => {
    expect(deprecations(library)).toEqual([])
  })

  test('apps use the published exports only', () => {
    expect(appViolations(apps)).toEqual([])
  })

  test('the console takes types only from the library', () => {
    expect(consoleViolations(webConsole)).toEqual([])
  })

  test('no import goes in a circle', () => {
    expect(importCycles(all).map((cycle) => cycle.join(' -> '))).toEqual([])
  })

  test('there are no barrels inside', () => {
    expect(
      barrelViolations(
        library,
        entryPoints.map(({ folder }) => folder.slice('src/'.length)),
      ),
    ).toEqual([])
  })

  test('only the worlds touch time, randomness, sockets, files and threads', () => {
    expect(forbiddenUses(library)).toEqual([])
  })

  test('every listener says whether the workers of node:cluster share its port', () => {
    const plain = library.filter(({ path, syntax }) => !isTest(path) && plainListen.test(syntax.text))
    expect(plain.map(({ path }) => `${path}: pass ownPort or sharedPort of world/listen-options.ts`)).toEqual(
      [],
    )
  })

  test('files and folders are named in kebab-case, for what they hold', () => {
    expect(nameViolations(all.map((file) => file.path))).toEqual([])
  })

  test('nothing tracked names a path of one machine or a registry', ({ skip }) => {
    expect(machineTraces(trackedFiles() ?? skip('this is not a git clone'))).toEqual([])
  })

  test('an attempt that is repeated cannot fail another test', () => {
    expect(repeatedExpectations(all)).toEqual([])
  })

  test('no function is too long', () => {
    const found = longFunctions([...library, ...apps, ...webConsole])
    expect(
      found.map(
        ({ file, name, line, lines }) =>
          `${file}:${line} ${name} has ${lines} lines, over ${maxLines}. Keep the branching in it and move each step into a ` +
          'function of its own, named for what it decides or does',
      ),
    ).toEqual([])
  })
})
