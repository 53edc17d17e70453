import type { z } from 'zod'

/** Converts a text from a URL or a command line to the schema's number or boolean. Other texts stay unchanged. */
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

/** The name of a schema's type, inside any `optional`, `default` and `nullable`. */
export function kindOf(schema: z.ZodType): string {
  const { type, innerType } = schema.def as { readonly type: string; readonly innerType?: z.ZodType }
  return innerType === undefined ? type : kindOf(innerType)
}
