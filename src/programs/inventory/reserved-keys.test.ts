import { expect, test } from 'vitest'
import { reservedKeys } from '../../blocks/declared-adapters.ts'
import { declaredData } from './declared-data.ts'

function alternatives(pattern: string): string[] {
  const [group, choices = ''] = /\(([^()]*)\)/.exec(pattern) ?? []
  if (group === undefined) return [pattern]
  return choices.split('|').flatMap((choice) => alternatives(pattern.replace(group, () => choice)))
}

test('each key that may use the reserve is declared in the inventory', () => {
  const prefixes = Object.values(declaredData).flatMap(({ keys }) => keys.map(({ prefix }) => prefix))
  const isDeclared = (key: string) =>
    prefixes.some((prefix) => prefix !== '' && (key.startsWith(prefix) || prefix.startsWith(key)))
  const keys = reservedKeys
    .flatMap((block) => Object.values(block).flat() as string[])
    .flatMap((pattern) => alternatives(`/althing/${pattern.replace('$', '')}`))
  expect([...new Set(keys)].filter((key) => !isDeclared(key))).toEqual([])
})
