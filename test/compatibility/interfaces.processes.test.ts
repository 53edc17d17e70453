// What operators type and programs ask a node for, against `althing dev`.
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { command, killAllChildren } from '../processes/support/child.ts'
import { removeScratchFolders, scratchFolder } from '../processes/support/scratch-folder.ts'
import { breaks } from './breaks.ts'
import type { Contents } from './contents.ts'
import { documentOf, fromCompact, type OperationForm, operationForms } from './http-forms.ts'
import { answersToCalls, answersToCommands, blockCalls, type Metric, metricsOf } from './node-answers.ts'
import { NodeOfRelease } from './node-of-release.ts'
import { readJson, releases } from './stored-data.ts'

let node: NodeOfRelease
let forms: Readonly<Record<string, OperationForm>>
let metrics: Readonly<Record<string, Metric>>
let toCalls: Contents
let toCommands: Contents

beforeAll(async () => {
  node = await NodeOfRelease.startDev(command, scratchFolder('dev'))
  forms = operationForms(await documentOf(node))
  // In this order, as when they were recorded: some list what others have made.
  toCalls = await answersToCalls(node)
  toCommands = await answersToCommands(node)
  toCalls = { ...toCalls, ...(await answersToCalls(node, blockCalls)) }
  metrics = await metricsOf(node)
})

afterAll(async () => {
  await killAllChildren()
  removeScratchFolders()
})

describe.each(releases)('since %s, the HTTP API still has', (release) => {
  const before = operationForms(fromCompact(readJson<Contents>(`${release}/openapi.json`)))

  test.each(Object.entries(before))('%s', (name, { takes, demands, answers }) => {
    const now = forms[name] ?? { takes: [], demands: [], answers: [] }
    expect(now.takes).toEqual(expect.arrayContaining([...takes]))
    expect(now.answers).toEqual(expect.arrayContaining([...answers]))
    expect(now.demands.filter((each) => !demands.includes(each))).toEqual([])
  })
})

describe.each(releases)('since %s, the metric is still there:', (release) => {
  test.each(Object.entries(readJson<Readonly<Record<string, Metric>>>(`${release}/metrics.json`)))(
    '%s',
    (name, { kind, labels }) => {
      expect(metrics[name]?.kind).toBe(kind)
      // Some have no values yet.
      if (metrics[name]?.labels.length !== 0)
        expect(metrics[name]?.labels).toEqual(expect.arrayContaining([...labels]))
    },
  )
})

describe.each(releases)('since %s, the answer is as before to', (release) => {
  test.each(Object.entries(readJson<Contents>(`${release}/http-answers.json`)))('%s', (call, answer) => {
    expect(breaks(answer, toCalls[call])).toEqual([])
  })

  test.each(Object.entries(readJson<Contents>(`${release}/command-answers.json`)))(
    'althing %s',
    (line, answer) => {
      expect(breaks(answer, toCommands[line])).toEqual([])
    },
  )
})
