-- The order of text search queries, and French words with a diaeresis.
select q from unnest('{a,b,c,d,zz,ab,é,cat,dog,a&b,b&a,a|b,!a,!b,!!a,a<->b,a<2>b,a&b&c,a&(b&c),a|b&c,""}'::tsquery[]) q order by q

select 'a:A'::tsquery = 'a:*'

select w, to_tsvector('french', w) from string_to_table('aiguë aiguës ambiguë ambiguïté ambiguïtés canoë canoës noël maïs haïr haïssait haïe naïf naïve naïvement naïveté égoïsme égoïstes héroïque héroïquement héroïne archaïque archaïsme laïcité laïque coïncidence inouï inouïes ouïe aïeul mosaïques judaïsme exiguïté ciguë israël astéroïdes bonsaïs paranoïaque', ' ') w

select collation for ('a' collate "C"), '²' ~ '\w', '½' ~ '(?=.)[[:alnum:]]'
