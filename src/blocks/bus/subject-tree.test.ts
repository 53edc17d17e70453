import { describe, expect, test } from 'vitest'
import { fitsPattern } from './sim/bus-rules.ts'
import { SubjectTree } from './subject-tree.ts'

describe('subjects', () => {
  test('find who listens, each once, as a plain comparison does', () => {
    const words = ['a', 'b', 'c']
    const subjects = words.flatMap((a) => [
      a,
      ...words.flatMap((b) => [`${a}.${b}`, ...words.map((c) => `${a}.${b}.${c}`)]),
    ])
    const patterns = [...subjects, 'a.*', '*.b', '*', '>', 'a.>', '*.*.c', 'a.*.>', '*.b.>']
    const tree = new SubjectTree<string>()
    const removals = patterns.map((pattern) => tree.add(pattern, pattern))
    for (const subject of subjects)
      expect([...tree.matching(subject)].toSorted()).toEqual(
        patterns.filter((each) => fitsPattern(each, subject)).toSorted(),
      )
    for (const remove of removals) remove()
    expect(subjects.flatMap((subject) => [...tree.matching(subject)])).toEqual([])
  })

  test('are refused where they have no form', () => {
    const tree = new SubjectTree<string>()
    for (const pattern of ['', 'a..b', 'a.>.b', 'a b', 'a*', '.a'])
      expect(() => tree.add(pattern, '')).toThrow('pattern')
    for (const subject of ['a.*', '>', 'a.\n']) expect(() => tree.matching(subject)).toThrow('subject')
  })
})
