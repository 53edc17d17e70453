import type { z } from 'zod'

/** Who asks, and how. */
export interface Call {
  /** The agent, which has shown its token. Empty if `anyone` may call and the request came over HTTP. */
  readonly as: string
  /** Makes a retry of a write safe. It is unique among all agents and operations. */
  readonly key: string | undefined
  /** The header `althing-session`. */
  readonly session?: string | undefined
  readonly isLink: boolean
}

/** Something that agents can ask for. It is declared once, and served both as an HTTP route and on links. */
export interface Operation<Form extends z.ZodType = z.ZodType> {
  /** The `op` of a request on a link. */
  readonly name: string
  readonly route: `${'GET' | 'POST' | 'PUT' | 'DELETE'} /${string}`
  /** Of a good HTTP reply. Default 200. */
  readonly status?: 200 | 201 | 202
  /** On a link, every caller is an attached agent. */
  readonly caller: 'agent' | 'anyone'
  /** Over HTTP it gets the JSON body of a POST or PUT, else the query (all text) and the parameters of the path. */
  readonly form: Form
  /** Changes that input before the form sees it, where a route's parameters are not the form's fields. */
  fromHttp?(input: Readonly<Record<string, string>>): unknown
  /** The result is sent as JSON. Return it at once if you have it: a promise costs more. Throw an `AlthingError` to refuse. */
  run(input: z.output<Form>, call: Call): object | Promise<object>
}

/** Infers the type of `run`'s input from the form. */
export function operation<Form extends z.ZodType>(declared: Operation<Form>): Operation {
  return declared
}

/** A result that is JSON already, and is sent as it is. */
export class Encoded {
  readonly json: string

  constructor(json: string) {
    this.json = json
  }
}

export function encodeResult(result: object): string {
  return result instanceof Encoded ? result.json : asciiJson(result)
}

const beyondAscii = /[\u0080-\uffff]/g

/** One wide character would double the memory of a whole frame, and take both ends off their fast paths for text. */
export function asciiJson(value: object): string {
  const json = JSON.stringify(value)
  if (json.search(beyondAscii) < 0) return json
  const escaped = json.replace(
    beyondAscii,
    (each) => `\\u${each.charCodeAt(0).toString(16).padStart(4, '0')}`,
  )
  // V8 keeps the result of `replace` at two bytes a character.
  return Buffer.from(escaped, 'latin1').toString('latin1')
}
