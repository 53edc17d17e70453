import { expect, test } from 'vitest'
import {
  type ActivationEvent,
  type ActivationPhase,
  nextActivation,
  servesReaders,
} from './activation-phases.ts'

test.each<[string, ActivationEvent[], ActivationPhase, string]>([
  ['a call', ['activated', 'start', 'finish'], 'idle', 'openMailbox'],
  ['an idle actor', ['activated', 'deactivate', 'deactivate'], 'gone', 'openMailbox evict runSleep'],
  ['a failed wake', ['timeOut', 'deactivate'], 'gone', 'evict'],
  ['a wake that returns too late', ['deactivate', 'activated'], 'gone', 'evict runSleep'],
  [
    'a destroy without a wake',
    ['purge', 'start', 'retire', 'finish', 'deactivate'],
    'gone',
    'deactivateWhenStored evict',
  ],
])('%s', (_, events, phase, effects) => {
  expect(play('activating', events)).toEqual([phase, effects])
})

test.each<[string, ActivationEvent[], ActivationPhase, string]>([
  ['is cancelled', ['cancel', 'finish'], 'idle', ''],
  ['ignores a cancel', ['cancel', 'retire', 'finish'], 'deactivating', 'deactivateWhenStored'],
  ['times out, which is recorded', ['timeOut', 'start', 'finish'], 'deactivating', 'deactivateWhenStored'],
  ['is cancelled after its timeout', ['timeOut', 'cancel', 'finish'], 'idle', ''],
  ['destroys its actor', ['retire', 'finish', 'start'], 'deactivating', 'deactivateWhenStored'],
  ['loses its host', ['deactivate', 'finish'], 'gone', 'evict runSleep'],
])('a method that %s', (_, events, phase, effects) => {
  expect(play('running', events)).toEqual([phase, effects])
})

test.each<[ActivationPhase, boolean, string]>([
  ['activating', false, 'evict'],
  ['idle', true, 'evict runSleep'],
  ['running', true, 'evict runSleep'],
  ['timedOut', true, 'evict runSleep'],
  ['retiring', false, 'evict runSleep'],
  ['deactivating', false, 'evict runSleep'],
  ['purging', false, 'evict'],
  ['gone', false, ''],
])('%s serves readers: %s, and can be deactivated', (phase, serves, effects) => {
  expect([servesReaders(phase), ...play(phase, ['deactivate'])]).toEqual([serves, 'gone', effects])
})

function play(first: ActivationPhase, events: readonly ActivationEvent[]) {
  let phase = first
  const effects = events.flatMap((event) => {
    const next = nextActivation(phase, event)
    phase = next.phase
    return next.effects
  })
  return [phase, effects.join(' ')]
}
