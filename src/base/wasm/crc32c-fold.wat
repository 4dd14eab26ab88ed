;; Divides bytes by a multiple of the CRC-32C polynomial, sixteen at a time; see crc32c-fold.ts.
(module
  (memory (export "memory") 1 1)

  ;; For each byte of [from, end): XORs it with the five bytes of the quotient that affect it, and stores it at `to`.
  ;; `window` is the address of the first of those for the byte at `from`. May process up to 15 bytes beyond `end`.
  (func (export "fold") (param $from i32) (param $end i32) (param $window i32) (param $to i32)
    (loop $step
      (v128.store (local.get $to)
        (v128.xor
          (v128.xor
            (v128.xor (v128.load (local.get $from)) (v128.load (local.get $window)))
            (v128.xor (v128.load offset=14 (local.get $window)) (v128.load offset=39 (local.get $window))))
          (v128.xor (v128.load offset=54 (local.get $window)) (v128.load offset=144 (local.get $window)))))
      (local.set $from (i32.add (local.get $from) (i32.const 16)))
      (local.set $window (i32.add (local.get $window) (i32.const 16)))
      (local.set $to (i32.add (local.get $to) (i32.const 16)))
      (br_if $step (i32.lt_u (local.get $from) (local.get $end))))))
