/**
 * An option that takes an `Intended`, and is checked only at run time. An earlier release ignored its name, so a
 * program may share one object with another library, such as ky's `timeout: false`.
 */
// oxlint-disable-next-line typescript/no-explicit-any -- only `any` accepts every value and still reads as an `Intended`.
export type Lenient<_Intended> = any

/** Like {@link Lenient}, for an option whose schema must still give its type: another library's value of that name. */
export type Foreign =
  | string
  | number
  | boolean
  | null
  | { readonly '~standard'?: never; readonly [name: string]: unknown }
  // An interface has no index signature.
  | (object & { readonly '~standard'?: never })
