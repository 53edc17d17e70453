// What operators type and programs ask a node for, against `althing dev`.
import { afterAll, beforeAll, describe, test } from 'vitest'
import { command, killAllChildren } from '../processes/support/child.ts'
import { removeScratchFolders, scratchFolder } from '../processes/support/scratch-folder.ts'
import { breaks } from './breaks.ts'
import type { Contents } from './contents.ts'
import { documentOf, fromCompact, type OperationForm, operationForms } from './http-forms.ts'
import { answersToCalls, answersToCommands, blockCalls, type Metric, metricsOf } from './node-answers.ts'
import { NodeOfRelease } from './node-of-release.ts'
import { expectOnlyRemovals, removals } from './removals.test-support.ts'
import { newestRecording, readJson } from './stored-data.ts'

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

const recorded = <T = Contents>(name: string): T => readJson<T>(`${newestRecording}/${name}.json`)
const lacking = (wanted: readonly string[], given: readonly string[]): string[] =>
  wanted.filter((each) => !given.includes(each))

describe(`since ${newestRecording}`, () => {
  test('the HTTP API has kept its routes and their fields', () => {
    const before = operationForms(fromCompact(recorded('openapi')))
    const found = Object.entries(before).flatMap(([name, { takes, demands, answers }]) => {
      const now = forms[name]
      if (now === undefined) return [`${name}: is gone`]
      return [
        ...lacking(takes, now.takes).map((each) => `${name}: no longer takes ${each}`),
        ...lacking(answers, now.answers).map((each) => `${name}: no longer answers ${each}`),
        ...lacking(now.demands, demands).map((each) => `${name}: demands ${each}`),
      ]
    })
    expectOnlyRemovals(found, removals.routes)
  })

  test('the metrics have kept their kinds and labels', () => {
    const before = recorded<typeof metrics>('metrics')
    const found = Object.entries(before).flatMap(([name, { kind, labels }]) => {
      const now = metrics[name]
      if (now?.kind !== kind) return [`${name}: is no longer a ${kind}`]
      // Some have no values yet.
      return now.labels.length === 0
        ? []
        : lacking(labels, now.labels).map((label) => `${name}: lacks ${label}`)
    })
    expectOnlyRemovals(found, removals.metrics)
  })

  test('the HTTP API answers as before', () => {
    expectOnlyRemovals(breaks(recorded('http-answers'), toCalls), removals.routeAnswers)
  })

  test('the commands answer as before', () => {
    expectOnlyRemovals(breaks(recorded('command-answers'), toCommands), removals.commandAnswers)
  })
})
