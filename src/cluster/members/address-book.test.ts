import { expect, test } from 'vitest'
import { AddressBook } from './address-book.ts'

const members = [
  { id: 1, address: 'a:7400' },
  { id: 3, address: 'c:7400' },
]

test('a dead member is not dialled once its replacement has its address', () => {
  const book = new AddressBook([...members, { id: 4, address: 'c:7400' }], () => {})
  expect(book.reachable.map(({ id }) => id)).toEqual([1, 4])
  expect(book.addressOf(3)).toBe('c:7400')
})

test("a stranger that names a member's address does not cut that member off", () => {
  const book = new AddressBook(members, () => {})
  book.called(4, 'c:7400')
  expect(book.reachable.map(({ id }) => id)).toEqual([1, 3, 4])
})
