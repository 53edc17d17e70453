import { expect, test } from 'vitest'
import { resultJson, storedJson, valueDialects, valueJson } from '../contracts/values.ts'

class Money {
  readonly currency = 'EUR'
  readonly #cents = 250
  get cents(): number {
    return this.#cents
  }
}
class Price extends Money {}
class Secret {
  readonly #text = 'a'
  reveal(): string {
    return this.#text
  }
}
class Reply {
  readonly id = 1
  readonly #client = {}
  next(): object {
    return this.#client
  }
}
class Written extends Money {
  toJSON(): number {
    return this.cents
  }
}
class Point {
  readonly x = 1
  get double(): number {
    return 2 * this.x
  }
  describe(): string {
    return 'see this.#x'
  }
}

const dialect = valueDialects.internal

test.for([new Money(), new Price(), new Secret()])(
  'an instance of $constructor.name is refused everywhere',
  (part) => {
    for (const write of [storedJson, valueJson, resultJson])
      expect(() => write('value', { part }, dialect)).toThrow(/value\.part .* with private fields.*toJSON/)
  },
)

test('private fields beside public data refuse an input, but not finished work', () => {
  expect(() => valueJson('data', new Reply(), dialect)).toThrow('Reply with private fields')
  expect(resultJson('result', new Reply(), dialect)).toBe('{"id":1}')
})

test('a class without private fields, or with toJSON, is stored', () => {
  expect(storedJson('value', [new Point(), new Written()], dialect)).toBe('[{"x":1},250]')
})
