import { expect, test } from 'vitest'
import { DeclarationProgram } from './public-types.ts'
import { TypeComparison } from './type-breaks.ts'

/** A declaration, a later form of it, and the break. */
const breaking: readonly (readonly [before: string, now: string, found: string])[] = [
  ['function a(): void', 'function b(): void', 'a: is gone'],
  ['function f(o: { a?: 1; b?: 1 }): void', 'function f(o: { a?: 1 }): void', 'f(o).b: is gone'],
  ['function f(o: { a?: 1 }): void', 'function f(o: { a: 1 }): void', 'f(o).a: is required now'],
  ['function f(o: { a?: 1 }): void', 'function f(o: { a?: 1; b: 1 }): void', 'f(o).b: is new and required'],
  ['function f(o?: {}): void', 'function f(o: {}): void', 'f(o): is required now'],
  ['function f(): void', 'function f(a: 1): void', 'f(a): is required now'],
  ['function f(a: 1, b?: 1): void', 'function f(a: 1): void', 'f(b): is gone'],
  ['function f(a: string | number): void', 'function f(a: string): void', 'f(a): was number, and is string'],
  ["function f(a: 'x' | 'y'): void", "function f(a: 'x'): void", 'f(a): was "y", and is "x"'],
  ['function f(): { a: 1 }', 'function f(): {}', 'f().a: is gone'],
  ['function f(): { a: 1 }', 'function f(): { a?: 1 }', 'f().a: may be missing now'],
  [
    'function f(): string',
    'function f(): string | undefined',
    'f(): was string, and may be string | undefined',
  ],
  ['function f(): Promise<{ a: 1 }>', 'function f(): Promise<{}>', 'f().a: is gone'],
  ["type Code = 'x' | 'y'", "type Code = 'x'", 'Code: was "y", and is "x"'],
  ['class C { m(o: { a?: 1 }): void }', 'class C { m(o: { a: 1 }): void }', 'C.m(o).a: is required now'],
  [
    'function f(each: (o: { a: 1; b: 1 }) => void): void',
    'function f(each: (o: { a: 1 }) => void): void',
    'f(each)(o).b: is gone',
  ],
  ['interface S<T> { map<U>(): S<U>; a: T }', 'interface S<T> { map<U>(): S<U> }', 'S.a: is gone'],
  ['interface S<T> { m(): S<{ a: T }> }', 'interface S<T> { m(): S<{}> }', 'S.m().a: is gone'],
]

const harmless: readonly (readonly [before: string, now: string])[] = [
  ['function f(o: { a: 1 }): void', 'function f(o: { a?: 1; b?: 1 }, c?: 1): void'],
  ['function f(): { a?: 1 }', 'function f(): { a: 1; b: 1 }'],
  ["type Code = 'x' | 'y'", "type Code = 'x' | 'y' | 'z'"],
  ['function f<T>(a: T): Promise<T>', 'function f<U>(a: U): Promise<U>'],
  ['class C { m(c: C): { a: 1 } }', 'class C { m(c: C): { a: 1; b: 1 } }'],
  ['class C { m(): C }', 'class C { m(): C; n(): void }'],
  ["const names: readonly ['x', 'y']", "const names: readonly ['x', 'y', 'z']"],
]

const cases = [...breaking, ...harmless]
const fileOf = (before: string, now: string): string =>
  `${cases.findIndex((forms) => forms[0] === before && forms[1] === now)}.d.ts`
const formsOf = (at: 0 | 1): ReadonlyMap<string, string> =>
  new Map(cases.map((forms) => [fileOf(forms[0], forms[1]), `export declare ${forms[at]}`]))
const comparison = new TypeComparison(new DeclarationProgram({ before: formsOf(0), now: formsOf(1) }))

test.each(breaking)('finds the break from "%s" to "%s"', (before, now, found) => {
  expect(comparison.breaksOf(fileOf(before, now))).toEqual([found])
})

test('an expected break hides no other, and causes none in a union', () => {
  const declared = (form: string) => new Map([['a.d.ts', `export declare function f(o: ${form}): void`]])
  const program = new DeclarationProgram({
    before: declared('{ a: false | { old?: 1; older?: 1 }; b?: 1 }'),
    now: declared('{ a: false | { fresh?: 1 } }'),
  })
  const isExpected = (line: string) => /\.old(er)?: is gone$/.test(line)
  expect(new TypeComparison(program, isExpected).breaksOf('a.d.ts')).toEqual(['f(o).b: is gone'])
})

test.each(harmless)('lets "%s" become "%s"', (before, now) => {
  expect(comparison.breaksOf(fileOf(before, now))).toEqual([])
})
