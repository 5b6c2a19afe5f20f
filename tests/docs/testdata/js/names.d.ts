// The types of those names in names.mjs that the blocks of TypeScript use.
declare const sem: import("@semserver/client").Client;
declare const url: string;
declare function callApi(token: number): Promise<void>;
