import type { z } from 'zod'

/** What the text of a query, a path or a command line means for this schema: a number or a flag where it wants one. A text that is none is left to the schema, which refuses it. */
export function typedText(schema: z.ZodType, text: string): unknown {
  const kind = kindOf(schema)
  if (kind === 'number' && text.trim() !== '') {
    const value = Number(text)
    return Number.isNaN(value) ? text : value
  }
  if (kind === 'boolean') return flags[text.toLowerCase()] ?? text
  return text
}

const flags: Readonly<Record<string, boolean>> = { true: true, 1: true, '': true, false: false, 0: false }

/** Of what is inside `optional`, `default` and `nullable`. */
export function kindOf(schema: z.ZodType): string {
  const { type, innerType } = schema.def as { readonly type: string; readonly innerType?: z.ZodType }
  return innerType === undefined ? type : kindOf(innerType)
}
