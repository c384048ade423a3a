// What JSON does to types.

type Json = string | number | boolean | null | undefined | readonly Json[] | { readonly [key: string]: Json };

/** The type of a value after a JSON round trip. For example, a Date becomes a string, and a small bigint becomes a number. */
export type Stored<T> = T extends Json ? T
  : T extends bigint ? number | bigint
  : T extends { toJSON(): infer J } ? J
  : T extends (infer Item)[] ? (Taker<T> extends Taker<Item[]> ? Stored<Item>[] : StoredFields<T>)
  : T extends readonly (infer Item)[] ? (Taker<T> extends Taker<readonly Item[]> ? readonly Stored<Item>[] : StoredFields<T>)
  : T extends object ? StoredFields<T>
  : T;

// This tells an array from a tuple. With T to the right of `extends`, a Stored<Awaited<T>> would not pass for a Stored<T>.
interface Taker<in T> {
  take: (value: T) => void;
}

/** The fields of a Stored object. It is exported so that your declaration files can refer to it. */
export type StoredFields<T> = { [K in keyof T]: Stored<T[K]> };

type Lossy = ReadonlyMap<unknown, unknown> | ReadonlySet<unknown> | Promise<unknown> | RegExp | ArrayBuffer | ArrayBufferView;

/**
 * The values that can be stored as a T: a T, or a T after a JSON round trip. Parts of T that JSON cannot represent are
 * replaced by the type Lost. By default, no value is assignable to Lost, so the compiler reports an error that explains
 * the problem.
 */
export type Storable<T, Lost = Refused> = T extends Json | Function ? T
  : T extends bigint ? T | number
  : T extends ArrayBufferView ? Lost
  : T extends { toJSON(): infer J } ? T | J
  : T extends Lossy ? Lost
  : T extends (infer Item)[] ? (Item[] extends T ? Storable<Item, Lost>[] : StorableFields<T, Lost>)
  : T extends readonly (infer Item)[] ? (readonly Item[] extends T ? readonly Storable<Item, Lost>[] : StorableFields<T, Lost>)
  : T extends object ? StorableFields<T, Lost>
  : T;

/** The fields of a Storable object. It is exported so that your declaration files can refer to it. */
export type StorableFields<T, Lost = Refused> = { [K in keyof T]: Storable<T[K], Lost> };

type Refused = { "JSON cannot hold this; use a plain object, an array or a string": never };

/**
 * The values that can be passed to a schema: its input type, and also its output type if that is valid input after a JSON
 * round trip.
 */
export type Accepted<Output, Input> = unknown extends Input ? Output : [Stored<Output>] extends [Input] ? Input | Output : Input;

/** Is T, but the compiler infers nothing from it. NoInfer does the same, but needs TypeScript 5.4. */
export type Uninferred<T> = [T][T extends unknown ? 0 : never];

/**
 * Is string. But no string fits while T depends on a type parameter, as it does inside a generic function. The compiler cannot tell
 * there what JSON does to T, so it goes on to the last overload, which leaves T as it is.
 */
export type NameIfKnown<T> = StringOnceDecided<[Stored<T>] extends [T] ? true : false>;

type StringOnceDecided<Answer> = Answer extends unknown ? string : Answer;
