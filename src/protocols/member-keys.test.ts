import { describe, expect, test } from 'vitest'
import { createKeyring, publicKeyOf } from './member-keys.ts'

const secretOf = (id: number) => new Uint8Array(32).fill(id)
const publicKeys = Object.fromEntries([1, 2, 3].map((id) => [id, publicKeyOf(secretOf(id))]))
const ringOf = (id: number) => createKeyring(id, secretOf(id), publicKeys)
const data = Buffer.from('view 7')

describe('the keys of members', () => {
  test('a signature holds for its signer and its bytes only', () => {
    const signature = ringOf(1).sign(data)
    const other = ringOf(2)
    expect(other.verify(1, data, signature)).toBe(true)
    expect(other.verify(3, data, signature)).toBe(false)
    expect(other.verify(9, data, signature)).toBe(false)
    expect(other.verify(1, Buffer.from('view 8'), signature)).toBe(false)
    expect(other.verify(1, data, signature.subarray(1))).toBe(false)
    expect(ringOf(1).sign(data)).toEqual(signature)
  })

  test('two members make the same MAC, and a third cannot', () => {
    const mac = ringOf(1).mac(2, data)
    expect(ringOf(2).mac(1, data)).toEqual(mac)
    expect(ringOf(3).mac(1, data)).not.toEqual(mac)
    expect(ringOf(3).mac(2, data)).not.toEqual(mac)
    expect(ringOf(1).mac(9, data)).toBeUndefined()
  })

  test.for([
    [{ 1: publicKeys[2] }, /public key of member 1.*derived from its secret/],
    [{ 2: 'abc' }, /public key of member 2.*86 characters/],
    [{ 2: 'A'.repeat(86) }, /public key of member 2/],
    [{ 3: publicKeys[2] }, /public key of member 3.*different from that of member 2/],
  ] as const)('refuses the public keys %j', ([changed, message]) => {
    const keys = { ...publicKeys, ...changed } as Record<number, string>
    expect(() => createKeyring(1, secretOf(1), keys)).toThrow(message)
  })

  test('refuses a secret of another length', () => {
    expect(() => publicKeyOf(new Uint8Array(31))).toThrow(/length of the secret.*32 bytes/)
  })
})
