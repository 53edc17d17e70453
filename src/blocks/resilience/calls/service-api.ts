/** One operation of a service: what goes in besides the parameters in its path, and what comes out. */
export interface ApiOperation {
  readonly query?: object
  readonly body?: unknown
  readonly answer?: unknown
}

/** A service's operations by method and path: `{ 'GET /orders/{id}': { answer: Order } }`. */
export type ServiceApi = { readonly [Operation in `${string} /${string}`]: ApiOperation }

type PathParameters<Path> = Path extends `${string}{${infer Name}}${infer Rest}`
  ? { readonly [Key in Name]: string | number } & PathParameters<Rest>
  : unknown

/** As the operation has it, optional or not. */
type Part<Operation, Name extends string> = Name extends keyof Operation
  ? Pick<Operation, Name>
  : { readonly [Key in Name]?: undefined }

type ParametersOf<Path> =
  unknown extends PathParameters<Path>
    ? { readonly params?: undefined }
    : { readonly params: PathParameters<Path> }

/** What a call of this operation must be given. */
export type CallInput<Api, Operation extends keyof Api> = ParametersOf<Operation> &
  Part<Api[Operation], 'query'> &
  Part<Api[Operation], 'body'>

export type CallAnswer<Api, Operation extends keyof Api> = Api[Operation] extends {
  readonly answer: infer Answer
}
  ? Answer
  : unknown

type Method = 'get' | 'put' | 'post' | 'delete' | 'options' | 'head' | 'patch'

type OperationsOf<Paths> = {
  [Path in keyof Paths & string]: {
    [Name in keyof Paths[Path] & Method]-?: [NonNullable<Paths[Path][Name]>] extends [never]
      ? never
      : `${Uppercase<Name>} ${Path}`
  }[keyof Paths[Path] & Method]
}[keyof Paths & string]

type OperationIn<Paths, Operation> = Operation extends `${infer Name} ${infer Path}`
  ? Path extends keyof Paths
    ? Lowercase<Name> extends keyof Paths[Path]
      ? NonNullable<Paths[Path][Lowercase<Name>]>
      : never
    : never
  : never

type JsonOf<Content> = Content extends { readonly content: { readonly 'application/json': infer Json } }
  ? Json
  : unknown

type QueryOf<Operation> = Operation extends { readonly parameters: { readonly query: infer Query } }
  ? { readonly query: Query }
  : Operation extends { readonly parameters: { readonly query?: infer Query } }
    ? [NonNullable<Query>] extends [never]
      ? unknown
      : { readonly query?: Query }
    : unknown

type BodyOf<Operation> = Operation extends { readonly requestBody: infer Body }
  ? { readonly body: JsonOf<Body> }
  : unknown

type SuccessOf<Operation> = Operation extends { readonly responses: infer Responses }
  ? JsonOf<Responses[keyof Responses & (200 | 201 | 202)]>
  : unknown

/** The {@link ServiceApi} of the `paths` that the program `openapi-typescript` makes of an OpenAPI document. */
export type OpenApi<Paths> = {
  readonly [Operation in OperationsOf<Paths>]: QueryOf<OperationIn<Paths, Operation>> &
    BodyOf<OperationIn<Paths, Operation>> & { readonly answer: SuccessOf<OperationIn<Paths, Operation>> }
}
