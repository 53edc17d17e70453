import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Command } from 'commander'
import { afterEach, beforeEach, expect, test } from 'vitest'
import { registerCheckCommand } from './check.ts'

let folder: string

beforeEach(async () => {
  folder = await mkdtemp(join(tmpdir(), 'althing-check-'))
})

afterEach(async () => {
  await rm(folder, { recursive: true })
})

const write = [
  '{"process":1,"type":"call","op":"write","key":"x","value":1,"time":0}',
  '{"process":1,"type":"return","op":"write","key":"x","time":1,"outcome":"ok"}',
  '{"process":1,"type":"call","op":"read","key":"x","time":2}',
]
const read = (value: number) =>
  `{"process":1,"type":"return","op":"read","key":"x","value":${value},"time":3,"outcome":"ok"}`

async function check(lines: readonly string[], ...args: string[]) {
  const file = join(folder, 'history.jsonl')
  await writeFile(file, lines.join('\n'))
  let [out, error, code] = ['', '', -1]
  const program = new Command()
  registerCheckCommand(program, {
    out: (text) => {
      out += text
    },
    error: (text) => {
      error += text
    },
    isInteractive: false,
    exit: (given) => {
      code = given
    },
  })
  await program.parseAsync(['node', 'althing', 'check', file, ...args])
  return { out, error, code }
}

test('a right history exits with 0', async () => {
  expect(await check([...write, read(1)], '--model', 'register')).toMatchObject({
    code: 0,
    out: expect.stringMatching(/^ok: linearizable \(2 operations/),
  })
})

test('a wrong one exits with 1, tells why and draws it', async () => {
  const svg = join(folder, 'out.svg')
  const { code, out } = await check([...write, read(2)], '--model', 'register', '--svg', svg)
  expect(code).toBe(1)
  expect(out).toContain('It cannot go on: read x -> 2 (process 1) has no place.')
  expect(await readFile(svg, 'utf8')).toContain('cannot be placed')
})

test('with --json it prints one object', async () => {
  const { out } = await check([...write, read(2)], '--model', 'register', '--json')
  expect(JSON.parse(out)).toMatchObject({
    verdict: 'violation',
    violation: { part: 'x', blocked: { output: 2 } },
  })
})

test('a history that cannot be judged in time exits with 3', async () => {
  const lines: string[] = []
  for (let i = 0; i < 20; i++) {
    lines.push(`{"process":"w${i}","type":"call","op":"write","value":${i},"time":0}`)
    lines.push(`{"process":"w${i}","type":"return","op":"write","time":9,"outcome":"ok"}`)
  }
  lines.push('{"process":"r","type":"call","op":"read","time":10}')
  lines.push('{"process":"r","type":"return","op":"read","value":-1,"time":11,"outcome":"ok"}')
  const { code, out } = await check(lines, '--model', 'register', '--timeout', '20ms')
  expect(code).toBe(3)
  expect(out).toMatch(/^unknown: the time limit of 20 ms was reached/)
})

test.each([
  ['a broken line', ['{'], ['--model', 'register'], /line 1: the input is not JSON/],
  ['an unknown model', [], ['--model', 'toString'], /--model is "toString", but must be one of register/],
  ['another duration', [], ['--model', 'register', '--timeout', 'soon'], /--timeout is "soon"/],
  [
    'an operation of another model',
    [...write, read(1)],
    ['--model', 'queue'],
    /the model supports only the operations enqueue, dequeue/,
  ],
])('%s exits with 2 and says what is wrong', async (_title, lines, args, message) => {
  const { code, error } = await check(lines, ...args)
  expect(code).toBe(2)
  expect(error).toMatch(message)
})

test('the other checkers are there by name', async () => {
  const id = (process: string, time: number) => [
    `{"process":"${process}","type":"call","op":"generate","time":${time}}`,
    `{"process":"${process}","type":"return","op":"generate","value":"same","time":${time + 1},"outcome":"ok"}`,
  ]
  const { code, out } = await check([...id('a', 0), ...id('b', 5)], '--model', 'unique-ids')
  expect(code).toBe(1)
  expect(out).toContain('id "same" was given twice')
})

/** Operations of Jepsen that follow one another: `[f, value of the call, value of the completion]`. */
const inTurn = (...operations: readonly (readonly [string, string, string?])[]) =>
  operations.flatMap(([f, asked, answered = asked]) => [
    `{:process 0, :type :invoke, :f :${f}, :value ${asked}}`,
    `{:process 0, :type :ok, :f :${f}, :value ${answered}}`,
  ])

test.each([
  ['--initial 0', 'register', inTurn(['read', 'nil', '0']), 'give it with --initial'],
  ['--nil-read unknown', 'cas-register', inTurn(['write', '1'], ['read', 'nil']), 'add --nil-read unknown'],
  ['--initial 0', 'kv', inTurn(['txn', '[[:r :x nil]]', '[[:r :x 0]]']), 'give it with --initial'],
  ['--nil-read unknown', 'kv', inTurn(['txn', '[[:w :x 1] [:r :x nil]]']), 'has no place'],
  [
    '--independent',
    'register',
    inTurn(['write', '[1 5]'], ['write', '[2 6]'], ['read', '[1 nil]', '[1 5]']),
    'line 5',
  ],
])('a history that needs %s passes as a %s only with it', async (flags, model, lines, said) => {
  expect(await check(lines, '--model', model)).toMatchObject({ code: 1, out: expect.stringContaining(said) })
  expect((await check(lines, '--model', model, ...flags.split(' '))).code).toBe(0)
})

test.each([
  [0, 'mutex', inTurn(['acquire', 'nil'], ['release', 'nil'], ['acquire', 'nil'])],
  [1, 'mutex', inTurn(['acquire', 'nil'], ['acquire', 'nil'])],
  [1, 'mutex', inTurn(['release', 'nil'])],
  [0, 'counter', inTurn(['add', '2'], ['add', '2'], ['read', 'nil', '4'])],
  [0, 'set', inTurn(['add', '2'], ['add', '1'], ['read', 'nil', '#{2 1}'])],
  [
    0,
    'kv',
    inTurn(['txn', '[[:append 1 7] [:append 1 8] [:r 1 nil]]', '[[:append 1 7] [:append 1 8] [:r 1 [7 8]]]']),
  ],
  [
    1,
    'kv',
    inTurn(['txn', '[[:append 1 7] [:append 1 8] [:r 1 nil]]', '[[:append 1 7] [:append 1 8] [:r 1 [8 7]]]']),
  ],
  [
    0,
    'kv',
    inTurn(['get, :key "k"', 'nil', '""'], ['append, :key "k"', '"a"'], ['get, :key "k"', 'nil', '"a"']),
  ],
  [1, 'kv', inTurn(['append, :key "k"', '"a"'], ['get, :key "k"', 'nil', '""'])],
])('a history of Jepsen exits with %i as a %s', async (code, model, lines) => {
  expect(await check(lines, '--model', model)).toMatchObject({ code, error: '' })
})

test('a deleted key is empty, and does not have the initial value again', async () => {
  const lines = inTurn(['delete', 'nil'], ['get', 'nil', '0'])
  expect((await check(lines, '--model', 'kv', '--initial', '0')).code).toBe(1)
})

test.each([
  [
    '--model mutex',
    /history\.jsonl: line 3: model mutex: read .* supports only the operations acquire, release/,
  ],
  [
    '--model mutex --initial 0',
    /--model is "mutex", but must be one of register, cas-register, kv for --initial/,
  ],
  ['--model kv --initial zero', /--initial is "zero", but must be JSON/],
  ['--model kv --nil-read maybe', /--nil-read is "maybe", but must be empty or unknown/],
  ['--model bank --html out.html', /--model is "bank", but must be one of register, .* for --html/],
])('%s exits with 2 and says what is allowed', async (flags, message) => {
  const { code, error } = await check(inTurn(['acquire', 'nil'], ['read', 'nil']), ...flags.split(' '))
  expect(code).toBe(2)
  expect(error).toMatch(message)
})

test.each(['set-full', 'unique-ids', 'bank'])('%s refuses a history of another model', async (model) => {
  expect(await check(write.slice(0, 2), '--model', model)).toMatchObject({
    code: 2,
    error: expect.stringMatching(`no operation of the model ${model} .*"write"`),
  })
})

test('says that --svg draws nothing for a model without pictures', async () => {
  const flags = ['--model', 'unique-ids', '--svg', join(folder, 'out.svg')]
  expect(await check(inTurn(['generate', '1']), ...flags)).toMatchObject({
    code: 0,
    error: expect.stringContaining('--svg is ignored'),
  })
})

test('a drawing never replaces the history', async () => {
  const flags = ['--model', 'register', '--html', join(folder, 'history.jsonl')]
  expect((await check([...write, read(2)], ...flags)).error).toContain('a different file from the history')
})

test("the web page marks the operation without a place, and shows the history's texts as text", async () => {
  const html = join(folder, 'out.html')
  const marked = `"</td><img src=x>${'&'.repeat(80)}"`
  const lines = inTurn(
    ['write', marked],
    ['read', 'nil', marked],
    ['write', '"<b>"'],
    ['read', 'nil', marked],
  )
  const named = lines.map((line) => line.replace(':process 0', ':process "<i>" :key "<u>"'))
  expect((await check(named, '--model', 'register', '--html', html)).code).toBe(1)
  const page = await readFile(html, 'utf8')
  expect(page).toMatch(/<tr class="blocked" id="blocked"><td>no place<\/td><td>&lt;i&gt;<.*<td>7<\/td><\/tr>/)
  expect(page).toContain('ends in the state <code>&quot;&lt;b&gt;&quot;</code>')
  expect(page).not.toMatch(/<(img|script|link|[biu]>)/)
})

test('the drawing of a long failing part shows the operation without a place', async () => {
  const turns = Array.from({ length: 110 }, () => inTurn(['acquire', 'nil'], ['release', 'nil'])).flat()
  const { out } = await check([...turns, ...inTurn(['release', 'nil'])], '--model', 'mutex')
  expect(out).toMatch(/XX 0 .* release null\n +… and 21 more/)
})
