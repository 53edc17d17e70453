import { expect, test } from 'vitest'
import { mapLayout } from './map-layout.ts'

const links = (...pairs: readonly string[]) =>
  pairs.map((pair) => {
    const [from = '', to = ''] = pair.split('>')
    return { from, to }
  })
const placesOf = (...pairs: readonly string[]): Readonly<Record<string, string>> =>
  Object.fromEntries(mapLayout(links(...pairs)).map(({ name, column, row }) => [name, `${column}.${row}`]))

test('services stand as far to the right as a request needs calls to come to them', () => {
  expect(placesOf('stock>bank', 'shop>bank', 'shop>stock', 'bank>mail')).toEqual({
    shop: '0.0',
    bank: '1.0',
    stock: '1.1',
    mail: '2.0',
  })
})

test('services stand beside their callers', () => {
  expect(placesOf('a>z', 'b>y', 'c>x')).toEqual({
    a: '0.0',
    b: '0.1',
    c: '0.2',
    z: '1.0',
    y: '1.1',
    x: '1.2',
  })
})

test('services that call each other, or themselves, have a place each', () => {
  expect(placesOf('a>b', 'b>a', 'c>c', 'web>d')).toEqual({
    c: '0.0',
    web: '0.1',
    d: '1.0',
    a: '0.2',
    b: '1.1',
  })
})
