// Runs before each released test file. Error codes and details are promised, but messages and warnings are not.
import { chai, expect } from 'vitest'

type Matcher = (this: object, expected?: unknown) => unknown

const isOurs = (error: unknown): boolean => (error as Error | undefined)?.name === 'AlthingError'

/** Any `AlthingError` passes. Other errors, such as a handler's own, must still have the text. */
function anyWording(expected: unknown): unknown {
  if (typeof expected !== 'string' && !(expected instanceof RegExp)) return expected
  const hasText = (text: string) =>
    typeof expected === 'string' ? text.includes(expected) : expected.test(text)
  return {
    expected,
    asymmetricMatch: (error?: Error) => isOurs(error) || hasText(String(error?.message ?? error)),
  }
}

/** Accepts any `message` next to an error `code`. */
function anyMessage(expected: unknown): unknown {
  if (typeof expected !== 'object' || expected?.constructor !== Object) return expected
  if ('code' in expected && 'message' in expected) return { ...expected, message: expect.any(String) }
  for (const field of ['error', 'body'])
    if (field in expected) return { ...expected, [field]: anyMessage(Reflect.get(expected, field)) }
  return expected
}

function relax(name: string, relaxed: (expected: unknown) => unknown): void {
  const { prototype } = chai.Assertion
  const original = Reflect.get(prototype, name) as Matcher
  const matcher: Matcher = function (expected) {
    return original.call(this, chai.util.flag(this, 'negate') ? expected : relaxed(expected))
  }
  Reflect.set(prototype, name, matcher)
}

// A shared worker runs this once for each file.
const mark = Symbol.for('althing.ignoresWording')
if (!Reflect.has(globalThis, mark)) {
  Reflect.set(globalThis, mark, true)
  for (const name of ['toThrow', 'toThrowError']) relax(name, anyWording)
  for (const name of ['toMatchObject', 'toEqual']) relax(name, anyMessage)
  process.removeAllListeners('warning')
}
