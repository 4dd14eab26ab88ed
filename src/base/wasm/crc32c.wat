;; CRC-32C. Other modules include this file; crc32c-module.ts instantiates them.
;;
;; The CRC's polynomial divides x^209 + x^144 + x^54 + x^39 + x^14 + 1, and so also its eighth power, in which the same
;; exponents count bytes instead of bits. The remainder of a division by that multiple therefore has the input's
;; checksum, and the division takes only five XORs per byte. So tables are needed for only about 200 bytes of an input.
;;
;; Memory:
;;       0  16 tables of 1 KiB; table k gives the effect of a byte that is followed by k zero bytes
;;   16384  the remainder
;;   17199  209 bytes that precede the quotient: the CRC register, then zeros
;;   17408  the quotient of up to 16 KiB, so that it fits into the CPU's first-level cache together with its input
;;   36864  free for the caller. At least 15 bytes of memory must follow an input.
(memory (export "memory") 4 4)

;; Continues the CRC register `c` over [p, end), sixteen bytes at a time.
(func $byTables (param $p i32) (param $end i32) (param $c i32) (result i32)
  (local $whole i32) (local $w1 i32) (local $w2 i32) (local $w3 i32)
  (local.set $whole (i32.sub (local.get $end) (i32.const 15)))
  (block $rest
    (loop $step
      (br_if $rest (i32.ge_s (local.get $p) (local.get $whole)))
      (local.set $c (i32.xor (local.get $c) (i32.load (local.get $p))))
      (local.set $w1 (i32.load offset=4 (local.get $p)))
      (local.set $w2 (i32.load offset=8 (local.get $p)))
      (local.set $w3 (i32.load offset=12 (local.get $p)))
      (local.set $c
        (i32.xor
          (i32.xor
            (i32.xor
              (i32.xor
                (i32.load offset=15360 (i32.shl (i32.and (local.get $c) (i32.const 255)) (i32.const 2)))
                (i32.load offset=14336 (i32.and (i32.shr_u (local.get $c) (i32.const 6)) (i32.const 1020))))
              (i32.xor
                (i32.load offset=13312 (i32.and (i32.shr_u (local.get $c) (i32.const 14)) (i32.const 1020)))
                (i32.load offset=12288 (i32.shl (i32.shr_u (local.get $c) (i32.const 24)) (i32.const 2)))))
            (i32.xor
              (i32.xor
                (i32.load offset=11264 (i32.shl (i32.and (local.get $w1) (i32.const 255)) (i32.const 2)))
                (i32.load offset=10240 (i32.and (i32.shr_u (local.get $w1) (i32.const 6)) (i32.const 1020))))
              (i32.xor
                (i32.load offset=9216 (i32.and (i32.shr_u (local.get $w1) (i32.const 14)) (i32.const 1020)))
                (i32.load offset=8192 (i32.shl (i32.shr_u (local.get $w1) (i32.const 24)) (i32.const 2))))))
          (i32.xor
            (i32.xor
              (i32.xor
                (i32.load offset=7168 (i32.shl (i32.and (local.get $w2) (i32.const 255)) (i32.const 2)))
                (i32.load offset=6144 (i32.and (i32.shr_u (local.get $w2) (i32.const 6)) (i32.const 1020))))
              (i32.xor
                (i32.load offset=5120 (i32.and (i32.shr_u (local.get $w2) (i32.const 14)) (i32.const 1020)))
                (i32.load offset=4096 (i32.shl (i32.shr_u (local.get $w2) (i32.const 24)) (i32.const 2)))))
            (i32.xor
              (i32.xor
                (i32.load offset=3072 (i32.shl (i32.and (local.get $w3) (i32.const 255)) (i32.const 2)))
                (i32.load offset=2048 (i32.and (i32.shr_u (local.get $w3) (i32.const 6)) (i32.const 1020))))
              (i32.xor
                (i32.load offset=1024 (i32.and (i32.shr_u (local.get $w3) (i32.const 14)) (i32.const 1020)))
                (i32.load (i32.shl (i32.shr_u (local.get $w3) (i32.const 24)) (i32.const 2))))))))
      (local.set $p (i32.add (local.get $p) (i32.const 16)))
      (br $step)))
  (block $done
    (loop $byte
      (br_if $done (i32.ge_s (local.get $p) (local.get $end)))
      (local.set $c
        (i32.xor
          (i32.shr_u (local.get $c) (i32.const 8))
          (i32.load (i32.shl (i32.and (i32.xor (local.get $c) (i32.load8_u (local.get $p))) (i32.const 255)) (i32.const 2)))))
      (local.set $p (i32.add (local.get $p) (i32.const 1)))
      (br $byte)))
  (local.get $c))

;; For each byte of [from, end): XORs it with the five bytes of the quotient that affect it, and stores it at `to`.
;; `window` is the address of the first of those for the byte at `from`. May process up to 15 bytes beyond `end`.
(func $fold (param $from i32) (param $end i32) (param $window i32) (param $to i32)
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
    (br_if $step (i32.lt_u (local.get $from) (local.get $end)))))

;; Continues the checksum `seed` (0 at the start) over [p, end).
(func $crc (export "crc") (param $p i32) (param $end i32) (param $seed i32) (result i32)
  (local $c i32) (local $length i32) (local $quotientBytes i32) (local $quotientEnd i32)
  (local.set $c (i32.xor (local.get $seed) (i32.const -1)))
  (block $short
    (loop $part
      (local.set $length (i32.sub (local.get $end) (local.get $p)))
      (br_if $short (i32.lt_s (local.get $length) (i32.const 400)))
      (if (i32.gt_s (local.get $length) (i32.const 16384)) (then (local.set $length (i32.const 16384))))
      (local.set $quotientBytes (i32.and (i32.sub (local.get $length) (i32.const 209)) (i32.const -16)))
      (local.set $quotientEnd (i32.add (local.get $quotientBytes) (i32.const 17408)))
      ;; This XORs the register into the first four bytes, and leaves the input unchanged.
      (i32.store (i32.const 17199) (local.get $c))
      (call $fold (local.get $p) (i32.add (local.get $p) (local.get $quotientBytes)) (i32.const 17199) (i32.const 17408))
      (memory.fill (local.get $quotientEnd) (i32.const 0) (i32.const 224))
      (call $fold
        (i32.add (local.get $p) (local.get $quotientBytes))
        (i32.add (local.get $p) (local.get $length))
        (i32.sub (local.get $quotientEnd) (i32.const 209))
        (i32.const 16384))
      (local.set $c
        (call $byTables
          (i32.const 16384)
          (i32.add (i32.const 16384) (i32.sub (local.get $length) (local.get $quotientBytes)))
          (i32.const 0)))
      (local.set $p (i32.add (local.get $p) (local.get $length)))
      (br $part)))
  (i32.xor (call $byTables (local.get $p) (local.get $end) (local.get $c)) (i32.const -1)))
