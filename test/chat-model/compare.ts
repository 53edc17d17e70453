// The SDK without Althing is the specification. docs/reference/ai-sdk.md lists the differences that are intended.
import assert from 'node:assert/strict'
import { isDeepStrictEqual } from 'node:util'
import type { UIMessage } from 'ai'
import { type Fault, modelFaults, processFaults, programOf } from './program.ts'
import { type Providers, tokens } from './provider-server.ts'
import { type Observed, runProgram } from './run-program.ts'

const kinds = [...modelFaults, ...processFaults, ...processFaults]
const isOfModel = (kind: Fault['kind']): boolean => kind !== 'crash' && kind !== 'deploy'

/** Runs a program alone, on Althing, and then with one fault or with a fault at each point. Returns the number of faults. */
export async function checkProgram(
  providers: Providers,
  seed: number,
  faults: 'one' | 'each',
): Promise<number> {
  const program = await programOf(seed)
  const alone = await runProgram(providers, program, 'alone')
  const check = async (fault?: Fault): Promise<Observed> => {
    try {
      const seen = await runProgram(providers, program, 'althing', fault)
      compare(seen, alone, fault)
      return seen
    } catch (error) {
      throw new Error(
        `seed ${seed}, ${fault ? `${fault.kind} at ${fault.at}` : 'no fault'}: ${(error as Error).message}`,
        { cause: error },
      )
    }
  }
  const { points, prompts } = await check()
  const all = [...new Set(kinds)].flatMap((kind) =>
    Array.from({ length: isOfModel(kind) ? prompts.length : points }, (_, at) => ({ kind, at: at + 1 })),
  )
  const ofKind = all.filter(({ kind }) => kind === kinds[seed % kinds.length])
  const chosen = faults === 'each' ? all : [ofKind[Math.floor(seed / kinds.length) % ofKind.length] as Fault]
  for (const fault of chosen) await check(fault)
  return chosen.length
}

function compare(seen: Observed, alone: Observed, fault: Fault | undefined): void {
  // A crash repeats the work that was not stored yet.
  const counted = (list: string[], mayRepeat = fault?.kind === 'crash') =>
    (mayRepeat ? [...new Set(list)] : [...list]).sort()
  // A page stops reading at an error, so it may or may not have the title. With the server's id, it has an empty answer.
  const hasError = alone.pages.some(({ error }) => error !== undefined)
  const certain = (messages: UIMessage[]) =>
    messages.map((message) => ({
      ...message,
      parts: message.parts.filter(({ type }) => !hasError || type !== 'data-title'),
    }))
  const comparable = (messages: UIMessage[]) =>
    certain(messages)
      .map(normal)
      .filter(({ parts }) => !hasError || parts.length > 0)
  const pagesOf = ({ pages }: Observed) =>
    pages.map(({ messages, error, saved }) => ({
      messages: comparable(messages),
      error,
      saved: comparable(saved),
    }))
  assert.deepEqual(pagesOf(seen), pagesOf(alone))
  // Wherever the SDK saves what its page shows, the ids must agree too.
  for (const [at, { messages, saved }] of seen.pages.entries())
    if (isDeepStrictEqual(alone.pages[at]?.saved, alone.pages[at]?.messages))
      assert.deepEqual(certain(saved), certain(messages), 'the saved messages')
  const mayAskAgain = fault !== undefined && fault.kind !== 'deploy'
  assert.deepEqual(
    counted(seen.prompts.map(normalPrompt), mayAskAgain),
    counted(alone.prompts.map(normalPrompt), mayAskAgain),
  )
  // The retry of a fallback asks the first model again too.
  const repeated = fault && seen.prompts[fault.at - 1]?.includes('"model":"fallback"') === true ? 2 : 1
  if (fault && isOfModel(fault.kind))
    assert.equal(seen.prompts.length, alone.prompts.length + repeated, 'requests')
  assert.deepEqual(counted(seen.notes), counted(alone.notes))
  if (fault === undefined || isOfModel(fault.kind))
    assert.deepEqual(counted(seen.transients), counted(alone.transients))
  if (fault?.kind !== 'crash') compareSpans(seen, alone, fault)
}

function compareSpans(seen: Observed, alone: Observed, fault: Fault | undefined): void {
  const named = ({ spans }: Observed, pattern: RegExp) =>
    spans
      .filter(({ name }) => pattern.test(name))
      .map(({ name, tokens }) => `${name} ${String(tokens)}`)
      .sort()
  for (const request of new Set(seen.spans.map((span) => span.request)))
    assert.equal(
      new Set(seen.spans.filter((span) => span.request === request).map(({ trace }) => trace)).size,
      1,
      'traces of a turn',
    )
  if (fault === undefined) return assert.deepEqual(named(seen, /./), named(alone, /./))
  assert.deepEqual(named(seen, /^execute_tool/), named(alone, /^execute_tool/))
  const [calls, expected] = [named(seen, /^chat/), named(alone, /^chat/)]
  const paid = (list: string[]) => list.filter((each) => each.endsWith(` ${tokens.input}`))
  assert.deepEqual(paid(calls), paid(expected))
  // The title has no telemetry.
  const isFailed = isOfModel(fault.kind) && !seen.prompts[fault.at - 1]?.includes('"model":"title"')
  assert.equal(calls.length, expected.length + Number(isFailed), 'spans of model calls')
}

/** The SDK lists the results of approved tools as they end. */
function normalPrompt(prompt: string): string {
  const isResult = (item: unknown): boolean =>
    /^\{"(role":"tool"|type":"tool_result")/.test(JSON.stringify(item))
  return JSON.stringify(JSON.parse(prompt), (_, value: unknown) => {
    if (!Array.isArray(value)) return value
    const results = value
      .filter(isResult)
      .map((item) => JSON.stringify(item))
      .sort()
    return value.map((item: unknown) => (isResult(item) ? results.shift() : item))
  })
}

/** Without the ids that the SDK draws at random. Parallel work writes its data parts in any order. */
function normal({ role, metadata, parts }: UIMessage) {
  // The protocol cannot take back the start of a step whose attempts have all failed.
  const last = parts.findLastIndex(({ type }) => !type.startsWith('data-'))
  const texts = parts
    .filter(({ type }, at) => at !== last || type !== 'step-start')
    .map((part) =>
      JSON.stringify({
        ...part,
        ...(part.type === 'reasoning' && { id: 0 }),
        ...('approval' in part && {
          approval: { ...part.approval, id: 0, signature: typeof part.approval?.signature },
        }),
      }),
    )
  const [data, others] = [true, false].map((isData) =>
    texts.filter((text) => text.startsWith('{"type":"data-') === isData),
  ) as [string[], string[]]
  return { role, metadata, parts: [...others, ...data.sort()].map((text) => JSON.parse(text) as unknown) }
}
